import os

import pytest
from lab import HERE_ADDRESS, Lab, shell


@pytest.fixture(scope="session", autouse=True)
def network():
    """Four hosts behind a bridge."""
    assert os.getpid() == 1, "start these tests with tests/deploy/hosts/run, which gives them their own network"
    shell("mount -t tmpfs none /run && ip link set lo up")
    shell(f"ip link add lab up type bridge && ip address add {HERE_ADDRESS}/24 dev lab")
    for i in range(1, 5):
        shell(f"ip netns add n{i} && ip link add port{i} up master lab type veth peer name eth0 netns n{i}")
        shell(
            f"ip -n n{i} address add 192.0.2.{i}/24 dev eth0 && ip -n n{i} link set eth0 up && ip -n n{i} link set lo up"
        )


@pytest.fixture
def lab(tmp_path):
    with Lab(tmp_path) as lab:
        yield lab
