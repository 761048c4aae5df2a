#!/bin/sh
# Installs a graph as a service of systemd, and starts it. `streamweave-lab deploy systemd` writes this file.
# Run it again to upgrade, or run that of an older bundle to go back. The service keeps its state.
set -euf
umask 022

# The facts of this service. A list has one entry in each line.
@FACTS@

usage="usage: sudo [PYTHON=/path/to/python] sh $0 [OPTION...]
  --keep-config, --replace-config           if the configuration has changed both in /etc and here
  --allow-changed, --fresh, --resume=NAME   options of 'streamweave-lab run', for this one start"

IFS='
'
PATH=$PATH:/usr/sbin:/sbin
here=$(CDPATH='' cd -- "$(dirname -- "$0")" && pwd -P)
unit=$name.service
installed_unit=/etc/systemd/system/$unit
problems='' config_choice='' once=''

main() {
    for option in "$@"; do
        case $option in
            --keep-config | --replace-config) config_choice=$option ;;
            --allow-changed | --fresh | --resume=*) once="$once $option" ;;
            *) fail "$usage" ;;
        esac
    done
    [ "$(id -u)" = 0 ] || fail "only root can install a service; run: sudo sh '$0'"
    systemctl show -P Version >/dev/null || fail "systemd does not run on this machine"
    cd /

    check_name_and_port
    check_secrets
    [ -z "$config" ] || check_config
    [ -z "$bundle" ] || check_bundle
    stop_for_problems
    add_user # the remedy for an unreadable file needs it
    check_files
    stop_for_problems

    [ -z "$bundle" ] || prepare_code
    [ "$(property LoadState)" = not-found ] || systemctl stop "$unit"
    [ -z "$bundle" ] || switch_code
    install_secrets
    [ -z "$config" ] || install_config
    install_unit
    start
    [ -z "$bundle" ] || remove_old_environments
    report
}

say() { printf '%s\n' "$@"; }
fail() { say "$@" >&2; exit 1; }
problem() { problems="$problems$IFS- $1"; }
stop_for_problems() { [ -z "$problems" ] || fail "$name was not installed. Correct this, and run the script again:$problems"; }
property() { systemctl show -P "$1" "$unit"; }

# Runs a command with the user of the service, and with its view of the files.
as_service() {
    for setting in $view; do set -- -p "$setting" "$@"; done
    systemd-run --quiet --wait --collect -p DynamicUser=yes -p "User=$user" \
        -p "SupplementaryGroups=$(property SupplementaryGroups)" "$@" 2>/dev/null
}

# --- Checks ---

check_name_and_port() {
    if [ "$(property LoadState)" != not-found ] && [ "$(property StateDirectory)" != "streamweave/$name" ]; then
        problem "this machine has another unit named $unit; run 'deploy systemd' again with --name"
    fi
    for other in $(grep -rlsE --include='*.service' "^ExecStart=.* --serve '?[^ ]*:${url##*:}'? " /etc/systemd/system); do
        if [ "$other" != "$installed_unit" ] && systemctl --quiet is-active "${other##*/}"; then
            problem "${other##*/} uses the port ${url##*:}; run 'deploy systemd' again with --port"
        fi
    done
}

check_secrets() {
    for secret in $secrets; do
        [ -f "$etc/$secret" ] ||
            problem "the secret $secret is missing; put it into a file, and run: sudo install -D -m 600 FILE $etc/$secret"
    done
    remedy="put a line NAME=value for each variable into a file, and run: sudo install -D -m 600 FILE $etc/environment"
    [ ! -e "$etc/environment" ] || remedy="add a line NAME=value with: sudoedit $etc/environment"
    for variable in $variables; do
        grep -qs "^ *$variable *=" "$etc/environment" || property Environment | grep -qE "(^| )\"?$variable=" ||
            problem "the variable $variable is missing; $remedy"
    done
}

# A hidden copy of what was last installed shows which side has changed.
check_config() {
    new_config=$here/$config
    installed_config=$etc/${config##*/}
    last_config=$etc/.installed-${config##*/}
    [ -f "$new_config" ] || fail "$new_config is missing; copy the whole folder"
    if [ -n "$config_choice" ] || [ ! -e "$installed_config" ]; then
        return
    elif cmp -s "$installed_config" "$last_config" || cmp -s "$installed_config" "$new_config"; then
        return
    elif cmp -s "$new_config" "$last_config"; then
        config_choice=--keep-config
    else
        problem "$installed_config has changes that $new_config lacks; add --keep-config or --replace-config"
    fi
}

check_bundle() {
    [ -f "$here/$bundle/requirements.txt" ] || fail "the bundle is not in $here/$bundle; copy the whole folder"
    [ "$(sha256sum <"$here/$bundle/app.py")" = "$code_hash  -" ] ||
        say "note: app.py is newer than the unit; if it has new inputs or secrets, run 'deploy systemd' again"
    suits="import ensurepip, sys; sys.exit(sys.version_info < (3, ${python_version#3.}))"
    for candidate in ${PYTHON:-$(say "python$python_version" "/usr/bin/python$python_version" python3 /usr/bin/python3)}; do
        python=$("$candidate" -Ic 'import os, sys; print(os.path.realpath(sys._base_executable))' 2>/dev/null) || continue
        if as_service "$python" -Ic "$suits"; then return; fi
    done
    problem "the service needs Python $python_version or newer, with venv, outside of home folders; install one (apt install python3-venv), or name it: sudo PYTHON=/opt/python/bin/python3 sh '$0'"
}

check_files() {
    for path in $program_files; do
        if [ ! -e "$path" ]; then
            problem "$path is missing; install it, or deploy a folder that 'streamweave-lab bundle' has written"
        elif ! as_service -E "FILE=$path" sh -c 'test -r "$FILE" || test -x "$FILE"'; then
            problem "the user $user cannot reach $path; move it to /opt, or deploy a folder that 'streamweave-lab bundle' has written"
        fi
    done
    for path in $inputs; do
        if [ "${path#"$state"/}" != "$path" ]; then # the service itself may write it
            [ -e "$path" ] || say "note: $path does not exist yet"
        elif [ ! -e "$path" ]; then
            problem "$path is missing, and the graph reads it; put it there"
        elif ! as_service -E "FILE=$path" sh -c 'test -r "$FILE"'; then
            case $(stat -Lc '%G %A' "$path") in
                root\ * | *\ ????-*) remedy="sudo chgrp -RH $user '$path' && sudo chmod -R g+rX '$path'" ;;
                *) remedy="sudo usermod -aG $(stat -Lc %G "$path") $user" ;; # other programs may read it by that group
            esac
            problem "the user $user cannot read $path; run: $remedy (if a folder above it is closed, move it to $etc)"
        fi
    done
}

# --- Changes ---

add_user() {
    say "u $user - \"Graph $name\"" | SYSTEMD_LOG_LEVEL=warning systemd-sysusers -
}

# The running service notices nothing of this. Bundles with the same requirements share an environment.
prepare_code() {
    rm -rf "$opt/next"
    mkdir -p "$opt"
    mkdir -m 700 "$opt/next"
    tar -chf "$opt/next/.tar" -C "$here/$bundle" --exclude=.venv --exclude=.git --exclude=__pycache__ --exclude=.started .
    cd "$opt/next"
    tar -xf .tar --no-same-owner --no-overwrite-dir
    rm .tar
    chgrp -R "$user" .
    chmod -R u=rwX,g=rX,o= .
    environment=$opt/environments/$({ say "$python"; cat requirements.txt $(find wheels -type f | sort); } | sha256sum | cut -c 1-12)
    if [ ! -e "$environment/complete" ]; then
        say "installing the requirements with $python"
        "$python" -Im venv --clear "$environment"
        "$environment/bin/python" -Im pip install --quiet --disable-pip-version-check -r requirements.txt ||
            fail "pip has failed, and the service is as before. The requirements are pinned for Python $python_version." \
                "sudo hides your PIP_ variables; repeat them after it, or use /etc/pip.conf."
        touch "$environment/complete"
    fi
    ln -s "$environment" .venv
    cd /
}

# The code always has the same path, because checkpoints name the files that they have read.
switch_code() {
    # This script may itself lie in one of the folders that move.
    case $here in "$opt"/previous/*) here=$opt/app/${here#"$opt"/previous/} ;; esac
    if [ -e "$opt/app/.started" ] && ! diff -rq --no-dereference -x .started -x __pycache__ "$opt/app" "$opt/next" >/dev/null; then
        rm -rf "$opt/previous"
        mv "$opt/app" "$opt/previous"
    fi
    rm -rf "$opt/app"
    mv "$opt/next" "$opt/app"
}

install_secrets() {
    mkdir -p "$etc"
    token=$etc/token
    [ -s "$token" ] || (umask 077 && od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >"$token")
    for secret in token environment $secrets; do
        [ ! -e "$etc/$secret" ] || chmod o= "$etc/$secret"
    done
    # The first user who installs gets the token, and later ones get a copy.
    caller=${SUDO_UID:-0}
    if [ "$(stat -Lc %u "$token")" = 0 ]; then
        chown "$caller" "$token"
    elif [ "$caller" != 0 ] && [ "$(stat -Lc %u "$token")" != "$caller" ]; then
        token=$etc/token-of-$caller
        install -m 600 -o "$caller" "$etc/token" "$token"
    fi
}

install_config() {
    if [ "$config_choice" = --keep-config ] && [ -e "$installed_config" ]; then
        say "note: $installed_config keeps your changes; --replace-config replaces it"
        cat "$here/$config" >"$last_config"
    else
        replace "$installed_config" <"$here/$config"
    fi
}

install_unit() {
    # Now the user exists. systemd would hide the results of a dynamic user from everybody else.
    grep -v DynamicUser= "$here/$unit" | replace "$installed_unit"
    if [ -L "$state" ]; then # it has had a dynamic user
        for result in $results; do
            [ ! -e "$result" ] || [ -L "$result" ] || chmod -R go+rX "$result"
        done
    fi
    systemctl --quiet enable "$unit"
}

# Writes standard input to a file. If this script has not written what is there, it keeps a copy.
replace() {
    last=$etc/.installed-${1##*/}
    cat >"$last.new"
    if [ -e "$1" ] && ! cmp -s "$1" "$last" && ! cmp -s "$1" "$last.new"; then
        cp -p --backup=numbered "$1" "$etc/${1##*/}.before"
        say "note: $1 was replaced; the earlier file is $etc/${1##*/}.before"
    fi
    install -m 644 "$last.new" "$1"
    mv "$last.new" "$last"
}

start() {
    if [ -n "$once" ]; then
        addition=/run/systemd/system/$unit.d/once.conf
        trap 'rm -f "$addition"; systemctl daemon-reload' EXIT
        trap 'exit 1' HUP INT TERM
        mkdir -p "${addition%/*}"
        say '[Service]' ExecStart= "$(grep ^ExecStart= "$installed_unit")$once" >"$addition"
        systemctl daemon-reload
    fi
    say "starting $unit"
    began=$(date +%s.%6N)
    systemctl start "$unit" 2>/dev/null || fail_with_log
    sleep 3 # many mistakes show at the first item
    while [ "$(property ActiveState)" = deactivating ]; do sleep 1; done
    [ "$(property Result)" = success ] || fail_with_log
    [ -z "$bundle" ] || touch "$opt/app/.started"
}

fail_with_log() {
    journalctl --sync
    journalctl --unit "$unit" --since "@$began" --lines 30 --output cat --no-pager >&2
    [ ! -e "$opt/previous/systemd/install.sh" ] || say "To go back: sudo sh $opt/previous/systemd/install.sh" >&2
    fail "$name is installed, but has failed; the lines above say why"
}

remove_old_environments() {
    for each in $(find "$opt/environments" -mindepth 1 -maxdepth 1); do
        [ "$each" = "$environment" ] || [ "$each" = "$(readlink "$opt/previous/.venv")" ] || rm -rf "$each"
    done
}

report() {
    for result in $results; do say "results, which all users can read: $result"; done
    say "log: sudo journalctl -u $unit"
    if systemctl --quiet is-active "$unit"; then
        say "$name: $(property StatusText)" "In a notebook on this machine:" "sw.attach(\"$url\", token_file=\"$token\")"
    else
        say "$name has read all its input, and has ended. Only a graph with an endless source keeps running."
    fi
}

main "$@"
