# The files are complete. rpmbuild must not strip, compress or add anything.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none

Name: rapidmq
Version: @VERSION@
Release: @REVISION@
Summary: @SUMMARY@
License: Apache-2.0
Packager: @MAINTAINER@
AutoReqProv: no
Requires: glibc >= @GLIBC@
Requires(post): coreutils, util-linux, /usr/sbin/useradd

%description
@DESCRIPTION@

%install
cp -a "$RAPIDMQ_TREE/." "$RPM_BUILD_ROOT"

%post
@INSTALL@

prepare
if [ -d /run/systemd/system ]; then
    systemctl daemon-reload
fi
# The argument counts the installed versions: 1 at an installation, more at an upgrade.
if [ "$1" -eq 1 ]; then
    explain_start
    explain_use
elif [ -d /run/systemd/system ] && should_restart; then
    systemctl restart rapidmq.service
    require_running || true
fi

%preun
if [ "$1" -eq 0 ]; then
    systemctl --quiet disable rapidmq.service 2>/dev/null
    if [ -d /run/systemd/system ]; then
        systemctl stop rapidmq.service || true
    fi
fi

%postun
if [ "$1" -eq 0 ]; then
    if [ -d /run/systemd/system ]; then
        systemctl daemon-reload
    fi
    echo "The data of RapidMQ stay in /var/lib/rapidmq, and its configuration in /etc/rapidmq."
fi

%files
%defattr(-, root, root, -)
/usr/bin/rapidmq
/usr/lib/systemd/system/rapidmq.service
/usr/share/rapidmq
/usr/share/bash-completion/completions/rapidmq
/usr/share/fish/vendor_completions.d/rapidmq.fish
/usr/share/zsh/site-functions/_rapidmq
%doc /usr/share/man/man1/*
%doc /usr/share/doc/rapidmq
%license /usr/share/licenses/rapidmq

%changelog
* @DATE@ @MAINTAINER@ - @VERSION@-@REVISION@
- The changes are listed in /usr/share/doc/rapidmq/changelog.gz.
