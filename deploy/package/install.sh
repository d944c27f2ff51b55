# shellcheck shell=sh
# The deb and the rpm share these steps.

prepare() {
    getent group rapidmq >/dev/null || groupadd --system rapidmq
    getent passwd rapidmq >/dev/null || useradd --system --gid rapidmq --home-dir /var/lib/rapidmq \
        --no-create-home --shell /usr/sbin/nologin --comment "RapidMQ broker" rapidmq
    [ -e /var/lib/rapidmq ] || install -d -o rapidmq -g rapidmq -m 700 /var/lib/rapidmq
    # The package manager does not own this file, so an upgrade never asks about it or moves it away.
    [ -e /etc/rapidmq/rapidmq.toml ] || install -D -m 644 /usr/share/rapidmq/rapidmq.toml /etc/rapidmq/rapidmq.toml
}

# Succeeds if the broker runs and the new version accepts its configuration.
should_restart() {
    systemctl --quiet is-active rapidmq.service || return 1
    (cd /var/lib/rapidmq && runuser -u rapidmq -- env -i /usr/bin/rapidmq config check /etc/rapidmq/rapidmq.toml >/dev/null) && return 0
    echo "The old RapidMQ keeps running, because the new one refuses /etc/rapidmq/rapidmq.toml."
    echo "  Correct the file, then:  sudo systemctl restart rapidmq"
    return 1
}

require_running() {
    systemctl --quiet is-active rapidmq.service && return 0
    echo "RapidMQ is installed, but it does not run."
    echo "  See why:               sudo journalctl -u rapidmq -n 20"
    echo "  Change its settings:   sudo rapidmq init"
    echo "  Start it:              sudo systemctl restart rapidmq"
    return 1
}

explain_start() {
    echo "RapidMQ is installed."
    if [ -d /run/systemd/system ]; then
        echo "  Start it:              sudo systemctl enable --now rapidmq"
    else
        echo "  Start it, as root:     runuser -u rapidmq -- rapidmq serve -c /etc/rapidmq/rapidmq.toml"
    fi
}

explain_use() {
    # These commands are right only for the default addresses.
    [ "$(cat /etc/rapidmq/rapidmq.toml)" = "$(cat /usr/share/rapidmq/rapidmq.toml)" ] || return 0
    echo "  Write a record:        rapidmq produce hello 'it works'"
    echo "  Read it:               rapidmq consume hello -o start -n 1"
    echo "  Open the console:      http://localhost:9494/"
    echo "  Serve other machines:  sudo rapidmq init"
}
