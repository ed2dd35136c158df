"""The users of a control plane that does not run as root."""

from kubette.kubeadm.control_plane import system_users

PASSWD = "root:x:0:0:root:/root:/bin/bash\ntaken:x:201:201::/:/bin/false"
GROUP = "root:x:0:\nstaff:x:200:\n"


def test_each_component_gets_a_user_and_the_signers_share_a_group() -> None:
    passwd, group = system_users.added(PASSWD, GROUP, "# limits\nSYS_UID_MIN 200\nSYS_GID_MIN 200\n")
    assert passwd == PASSWD + (
        "\nkubeadm-etcd:x:200:201:::/bin/false\nkubeadm-kas:x:202:202:::/bin/false\n"
        "kubeadm-kcm:x:203:203:::/bin/false\nkubeadm-ks:x:204:204:::/bin/false\n"
    )
    assert group == GROUP + (
        "kubeadm-etcd:x:201:kubeadm-etcd\nkubeadm-kas:x:202:kubeadm-kas\nkubeadm-kcm:x:203:kubeadm-kcm\n"
        "kubeadm-ks:x:204:kubeadm-ks\nkubeadm-sa-key-readers:x:205:kubeadm-kas,kubeadm-kcm\n"
    )
    assert system_users.added(passwd, group) == (passwd, group)
    assert (system_users.removed(passwd), system_users.removed(group)) == (f"{PASSWD}\n", GROUP)
