#cloud-config
# Installs RapidMQ with TLS and passwords on Debian or Ubuntu. Fill in the first file; docs/clouds.md explains it.
write_files:
  - path: /etc/rapidmq-install.conf
    permissions: "0600"
    content: |
      # Where you have put the deb of a release, and its checksum.
      PACKAGE_URL=''
      PACKAGE_SHA256=''
      # A disk for the data, which is formatted if it is blank. The root disk is used if this is empty.
      DATA_DEVICE=''
      # More flags for `rapidmq init`, such as --kafka-advertise public.
      INIT_FLAGS=()
  - path: /usr/local/sbin/rapidmq-install
    permissions: "0755"
    content: |
      #!/bin/bash
      # Safe to run again, and on a new machine with the old data disk.
      set -euo pipefail
      # shellcheck source=/dev/null
      . /etc/rapidmq-install.conf
      : "${PACKAGE_URL:?set it in /etc/rapidmq-install.conf}" "${PACKAGE_SHA256:?set it in /etc/rapidmq-install.conf}"
      data=/var/lib/rapidmq

      fail() {
        echo "rapidmq-install: $1" >&2
        exit 1
      }

      mount_data_disk() {
        # AWS and Azure attach the disk after the machine has started.
        for _ in {1..600}; do
          [ -b "$DATA_DEVICE" ] && break
          sleep 1
        done
        [ -b "$DATA_DEVICE" ] || fail "$DATA_DEVICE did not appear within ten minutes; attach the disk and run this again"
        # blkid exits with 2 for a blank disk, but also for one that it cannot read.
        head -c 1M "$DATA_DEVICE" >/dev/null
        local status=0 uuid
        blkid -p "$DATA_DEVICE" >/dev/null || status=$?
        if [ "$status" = 2 ]; then
          mkfs.ext4 -q -m 0 -L rapidmq "$DATA_DEVICE"
        fi
        [ "$(blkid -p -s LABEL -o value "$DATA_DEVICE")" = rapidmq ] ||
          fail "$DATA_DEVICE holds other data; attach a blank disk, or a file system with the label rapidmq"
        uuid=$(blkid -p -s UUID -o value "$DATA_DEVICE")
        grep -qs "^UUID=$uuid " /etc/fstab || echo "UUID=$uuid $data auto noatime,nofail 0 2" >>/etc/fstab
        mkdir -p "$data"
        mountpoint -q "$data" || mount -o noatime "$DATA_DEVICE" "$data"
      }

      download=$(mktemp -d)
      trap 'rm -rf "$download"' EXIT
      curl --fail --silent --show-error --location --retry 8 --retry-all-errors --output "$download/rapidmq.deb" "$PACKAGE_URL"
      echo "$PACKAGE_SHA256  $download/rapidmq.deb" | sha256sum --check --status ||
        fail "the package does not have the checksum PACKAGE_SHA256"

      # The broker must start neither without its disk nor with the package's settings, which have no login.
      mkdir -p /etc/systemd/system/rapidmq.service.d
      printf '%s\n' '[Unit]' "RequiresMountsFor=$data" 'ConditionPathExists=/etc/rapidmq-install.done' \
        >/etc/systemd/system/rapidmq.service.d/cloud.conf
      [ -z "$DATA_DEVICE" ] || mount_data_disk
      # Automatic updates may hold the lock at the first boot.
      DEBIAN_FRONTEND=noninteractive apt-get install --yes \
        -o DPkg::Lock::Timeout=600 -o DPkg::Options::=--force-confold "$download/rapidmq.deb"

      if [ ! -e /etc/rapidmq-install.done ]; then
        # The user may have had another number on the previous machine.
        chown -R rapidmq: "$data"
        # The certificates are on the data disk, so clients also trust the next machine.
        rapidmq init --yes --force --security password --data-dir "$data" --tls "$data/certs" "${INIT_FLAGS[@]}"
        touch /etc/rapidmq-install.done
      fi
      systemctl daemon-reload
      systemctl enable --now rapidmq
runcmd:
  - [/usr/local/sbin/rapidmq-install]
