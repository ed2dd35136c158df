"""Pure: the files that make a machine's accounts, kernel settings and dpkg work as on a Debian server.

The host's PAM configuration is not copied, because it may name a directory service or the host's systemd.
"""

from kubette.machines.disk import etc_files, shell_profile

DIRECTORIES = (
    "etc/apt/apt.conf.d",
    "etc/apt/preferences.d",
    "etc/apt/trusted.gpg.d",
    "etc/ca-certificates/update.d",
    "etc/modprobe.d",
    "etc/modules-load.d",
    "etc/sudoers.d",
    "etc/sysctl.d",
    "var/cache/apt/archives/partial",
    "var/cache/debconf",
    "var/lib/apt/lists/partial",
    "var/lib/dpkg/alternatives",
    "var/lib/dpkg/updates",
    "var/log/apt",
)
# Kubernetes' page on an external etcd writes there without creating the directory.
DIRECTORIES_FOR_GUIDES = ("etc/systemd/system/kubelet.service.d",)
_PAM = {
    "auth": "auth required pam_unix.so nullok\n",
    "account": "account required pam_unix.so\n",
    "password": "password required pam_unix.so sha512 shadow\n",
    "session": "session optional pam_env.so\nsession required pam_unix.so\n",
}
_FREE_FOR_ROOT = ("su", "su-l", "runuser", "runuser-l", "chfn", "chsh")
_LOGIN_DEFS = f"""MAIL_DIR /var/mail
ENV_SUPATH PATH={etc_files.PATH}
ENV_PATH PATH=/usr/local/bin:/usr/bin:/bin
UMASK 022
UID_MIN 1000
UID_MAX 60000
GID_MIN 1000
GID_MAX 60000
PASS_MAX_DAYS 99999
PASS_MIN_DAYS 0
PASS_WARN_AGE 7
USERGROUPS_ENAB yes
ENCRYPT_METHOD SHA512
"""
_SUDOERS = f"""Defaults env_reset
Defaults secure_path="{etc_files.PATH}"

root ALL=(ALL:ALL) ALL
%sudo ALL=(ALL:ALL) ALL

@includedir /etc/sudoers.d
"""
_NO_TRANSLATIONS = """# In an ordinary user's cluster, the host's directories for each language cannot be written.
path-exclude=/usr/share/locale/*/*/*
path-exclude=/usr/share/man/*/*/*
"""
_SSHD_CONFIG = """# kubette connects the machines without keys or passwords. It reads only this setting.
PermitRootLogin yes
"""
_SSH_UNIT = """[Unit]
Description=Logins from the cluster's other machines

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStartPre=rm -f /run/sshd_config
ExecStart=cp /etc/ssh/sshd_config /run/sshd_config
ExecStop=ln -sf stopped /run/sshd_config

[Install]
WantedBy=multi-user.target
Alias=sshd.service
"""
KUBELET_PACKAGE_FILES = {"etc/default/kubelet": ("KUBELET_EXTRA_ARGS=\n", 0o644)}
# "Kubernetes The Hard Way" begins with machines that have an SSH server, and nothing of kubeadm.
BARE_FILES = {"etc/ssh/sshd_config": (_SSHD_CONFIG, 0o644), "etc/systemd/system/ssh.service": (_SSH_UNIT, 0o644)}
BARE_LINKS = {
    "etc/systemd/system/sshd.service": "ssh.service",
    "etc/systemd/system/multi-user.target.wants/ssh.service": "../ssh.service",
    "etc/systemd/system/kubelet.service.d/10-kubeadm.conf": "/dev/null",
}


def files() -> dict[str, tuple[str, int]]:
    """Return the text and the mode of each file, by its path below the machine's root."""
    common = "".join(f"{step} include common-{step}\n" for step in _PAM)
    texts = {
        **{f"etc/pam.d/common-{step}": text for step, text in _PAM.items()},
        **{f"etc/pam.d/{service}": f"auth sufficient pam_rootok.so\n{common}" for service in _FREE_FOR_ROOT},
        "etc/pam.d/common-session-noninteractive": _PAM["session"],
        "etc/pam.d/other": common,
        "etc/security/pam_env.conf": "",
        "etc/adduser.conf": "",
        "etc/deluser.conf": "",
        "etc/login.defs": _LOGIN_DEFS,
        "etc/default/useradd": "SHELL=/bin/sh\n",
        "etc/skel/.bashrc": etc_files.BASHRC,
        "etc/skel/.profile": '[ -z "$BASH_VERSION" ] || . ~/.bashrc\n',
        "etc/profile.d/motd.sh": "case $- in *i*) [ ! -r /run/motd.dynamic ] || cat /run/motd.dynamic ;; esac\n",
        shell_profile.PATH: shell_profile.LOADER,
        shell_profile.SCRIPT_PATH: shell_profile.SCRIPT,
        # Without this file, dpkg would register the triggers of the host's packages, which need the host's /etc.
        "var/lib/dpkg/triggers/Unincorp": "",
        "etc/sysctl.conf": "",
        "etc/dpkg/dpkg.cfg.d/no-translations": _NO_TRANSLATIONS,
    }
    return {path: (text, 0o644) for path, text in texts.items()} | {"etc/sudoers": (_SUDOERS, 0o440)}
