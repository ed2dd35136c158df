"""Starting a cluster again keeps what the user has added to its entries in the kubeconfig."""

from kubette.cluster.access import kubeconfig_file


def ours(authority: str, port: int) -> dict:
    admin = {"clusters": [{"cluster": {"certificate-authority-data": authority}}], "users": [{"user": {"token": "a"}}]}
    return kubeconfig_file.for_host(admin, "kubette", port)


def edited() -> dict:
    config = ours("Q0E=", 6443)
    config["users"].append({"name": "jane", "user": {"token": "b"}})
    config["contexts"][0]["context"] |= {"namespace": "team", "user": "jane", "extensions": [{"name": "tool"}]}
    config["clusters"][0]["cluster"] |= {"disable-compression": True, "insecure-skip-tls-verify": True}
    return config


def test_the_users_settings_stay_and_the_connection_is_renewed() -> None:
    config = kubeconfig_file.merged(edited(), ours("Q0E=", 6444))
    assert config["contexts"] == edited()["contexts"]
    assert config["clusters"][0]["cluster"] == {
        "server": "https://127.0.0.1:6444",
        "certificate-authority-data": "Q0E=",
        "disable-compression": True,
    }


def test_a_new_cluster_of_the_same_name_is_used_as_its_administrator() -> None:
    config = kubeconfig_file.merged(edited(), ours("TkVX", 6443))
    assert config["contexts"][0]["context"]["user"] == "kubette"
