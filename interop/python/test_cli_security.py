"""Securing a broker with `plerion tokens`, and using the tools over TLS."""

import certificates
import jwt
import pytest
import trustme
from cli import Cli
from cluster import Cluster

pytestmark = pytest.mark.beyond_pulsar(reason="it starts brokers of its own")
PLUGIN = "--auth-plugin=org.apache.pulsar.client.impl.auth.AuthenticationToken"
offline = Cli("", "")


@pytest.fixture
def key(tmp_path):
    offline.text(f"tokens create-secret-key -o {tmp_path}/key")
    return tmp_path / "key"


def test_key_is_private_and_signs_standard_tokens(key):
    secret = key.read_bytes()
    assert key.stat().st_mode & 0o077 == 0
    assert "exists" in offline.text(f"tokens create-secret-key -o {key}", code=1)
    token = offline.text(f"tokens create -sk file://{key} -s app -e 1h --audience east").strip()
    assert jwt.decode(token, secret, ["HS256"], audience="east", options={"require": ["exp"]})["sub"] == "app"
    offline.text(f"tokens create -sk {key}-absent -s app", code=2)


def test_tools_authenticate_over_tls(key, tmp_path):
    authority, trusted, untrusted = trustme.CA(), tmp_path / "authority.pem", tmp_path / "other.pem"
    certificates.write(tmp_path, authority, broker=authority.issue_cert("localhost"))
    trustme.CA().cert_pem.write_to_path(untrusted)
    token = offline.text(f"tokens create -sk {key} -s root").strip()
    settings = {
        "advertisedAddress": "localhost",
        "tlsCertificateFilePath": tmp_path / "broker.pem",
        "tlsKeyFilePath": tmp_path / "broker.key",
        "authenticationEnabled": "true",
        "authenticationProviders": "org.apache.pulsar.broker.authentication.AuthenticationProviderToken",
        "tokenSecretKey": key,
    }
    http = {"verify": str(trusted), "headers": {"Authorization": f"Bearer {token}"}}
    with Cluster(tmp_path, brokers=1, number=9, tls=True, settings=settings, **http) as cluster:

        def cli(token, trust):
            options = [PLUGIN, f"--auth-params=token:{token}", f"--tls-trust-cert-path={trust}"]
            return Cli(cluster.members[0].web, cluster.url, *options)

        cli(token, trusted).admin("topics create-subscription t -s s")
        cli(token, trusted).text("client produce t -m secret")
        assert cli(token, trusted).text("client consume t -s s") == "secret\n"
        for command, denial in [("admin tenants list", "401"), ("client produce t -m x", "AuthenticationError")]:
            assert denial in cli("wrong", trusted).text(command, code=1)
            assert "certificate" in cli(token, untrusted).text(command, code=1)
