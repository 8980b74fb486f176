"""A RabbitMQ cluster on 127.0.0.1 whose nodes can be killed, suspended, isolated and wiped.

    cluster = RabbitCluster(directory)
    url = cluster.start()                # amqp://...@127.0.0.1:p1//;amqp://...@127.0.0.1:p2//;...
    cluster.leader_of("ow_risk").kill()  # `start` restarts it
    cluster.members[0].cut_off()         # clients can reach it until it detects the partition and pauses
    cluster.members[0].heal()
    cluster.wipe()                       # delete all data, keep the addresses

A node is isolated by giving it wrong cookies for its peers. Erlang's handshake is mutual, so this blocks both
directions without root. A short `net_ticktime` detects unresponsive nodes in seconds instead of a minute; it affects
only timing.
"""

import os
import re
import secrets
import shutil
import signal
import subprocess
from contextlib import suppress
from pathlib import Path

from tests.kit.faults import signals
from tests.kit.retryable_failures import ServerStartError
from tests.kit.servers.certificates import Certificates
from tests.kit.servers.rabbitmq import RabbitNode, find_server_script
from tests.kit.waiting import comes_true

SETTLE_S = 60.0
EVAL_TIMEOUT_S = 4.0
TICK_S = 6

RUNNING = "length([N || N <- [node() | nodes()], rabbit:is_running(N)])."
LEADER = """case rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"%s">>)) of
  {ok, Q} -> {Name, _} = amqqueue:get_pid(Q),
             case ra:members({Name, node()}, 2000) of {ok, _, {_, Leader}} -> Leader; _ -> none end;
  _ -> none
end."""
IS_CRITICAL = """lists:member(rabbit_misc:r(<<"/">>, queue, <<"%s">>),
  [amqqueue:get_name(Q) || Q <- rabbit_quorum_queue:list_with_minimum_quorum()])."""
CUT_OFF = "[begin erlang:set_cookie(N, wrong), erlang:disconnect_node(N) end || N <- ['%s']]."
HEAL = "[begin erlang:set_cookie(N, '%s'), net_kernel:connect_node(N) end || N <- ['%s']]."


def find_erl_call() -> str | None:
    """Return the path of `erl_call`, which is about 100 times faster than `rabbitmqctl eval`."""
    return shutil.which("erl_call")


class RabbitMember(RabbitNode):
    """One node of a cluster."""

    peers: tuple["RabbitMember", ...] = ()

    def join(self, first: "RabbitMember", number: int) -> None:
        """Name this node and share the password, cookie and epmd of `first`."""
        self._name = f"orderwright{number}-{os.getpid()}-{secrets.token_hex(3)}@localhost"
        self._password, self._cookie, self._epmd = first._password, first._cookie, first._epmd
        self._kernel_args = f"-kernel net_ticktime {TICK_S}"

    def configure_peers(self, members: list["RabbitMember"], lines: tuple[str, ...]) -> None:
        self.peers = tuple(member for member in members if member is not self)
        node_lines = (
            f"cluster_formation.classic_config.nodes.{number} = {member._name}"
            for number, member in enumerate(members, 1)
        )
        self._extra_config = ("cluster_formation.peer_discovery_backend = classic_config", *node_lines, *lines)

    @property
    def name(self) -> str:
        return self._name

    @property
    def pid(self) -> int:
        return int((self._folder / "node.pid").read_text(encoding="ascii"))

    def freeze(self) -> None:
        """Suspend the node. Its connections stay open."""
        signals.freeze([self.pid])

    def thaw(self) -> None:
        with suppress(FileNotFoundError):
            signals.thaw([self.pid])

    def shut_down(self) -> None:
        """Stop the node gracefully and leave the shared epmd running."""
        self._terminate(signal.SIGTERM)

    def cut_off(self) -> None:
        """Isolate the node from its peers in both directions."""
        self.evaluate(CUT_OFF % self._peer_names)

    def heal(self) -> None:
        self.evaluate(HEAL % (self._cookie, self._peer_names))

    def delete_data(self) -> None:
        shutil.rmtree(self._folder / "data", ignore_errors=True)

    @property
    def _peer_names(self) -> str:
        return "','".join(peer.name for peer in self.peers)

    def evaluate(self, expression: str) -> str:
        """Evaluate an Erlang expression on the node and return the result."""
        result = subprocess.run(
            ["erl_call", "-address", f"127.0.0.1:{self._dist_port}", "-c", self._cookie, "-r", "-e"],
            input=f"{expression}\n",
            env=self._environment(),
            capture_output=True,
            text=True,
            check=False,
            timeout=EVAL_TIMEOUT_S,
        )
        if result.returncode != 0 or not result.stdout.startswith("{ok, "):
            raise RuntimeError(f"{self._name} returned {result.stdout or result.stderr}")
        return result.stdout.removeprefix("{ok, ").removesuffix("}")

    def control(self, *arguments: str) -> str:
        """Run `rabbitmqctl` on the node and return its output."""
        program = self._script.with_name("rabbitmqctl")
        result = subprocess.run(
            [program, "-q", "-n", self._name, *arguments],
            env=self._environment(),
            capture_output=True,
            text=True,
            check=False,
            timeout=SETTLE_S,
        )
        if result.returncode != 0:
            raise RuntimeError(f"rabbitmqctl {arguments[0]}: {result.stdout}{result.stderr}")
        return result.stdout


class RabbitCluster:
    """Nodes with a shared cookie and user. By default, the minority side of a partition pauses."""

    def __init__(
        self, folder: Path, nodes: int = 3, *, tls: Certificates | None = None, partitions: str = "pause_minority"
    ) -> None:
        script = find_server_script()
        if script is None or find_erl_call() is None:
            raise RuntimeError("RabbitMQ is not installed")
        self.members: list[RabbitMember] = []
        for number in range(1, nodes + 1):
            home = folder / f"node{number}"
            home.mkdir(parents=True)
            self.members.append(RabbitMember(home, script, certificates=tls))
            self.members[-1].join(self.members[0], number)
        for member in self.members:
            member.configure_peers(self.members, (f"cluster_partition_handling = {partitions}",))

    @property
    def url(self) -> str:
        return ";".join(member.url for member in self.members)

    def start(self) -> str:
        """Start all stopped nodes, wait until the cluster has formed and return its URL."""
        self._launch()
        self.wait_until_formed()
        return self.url

    def _launch(self) -> None:
        self.members[0]._epmd.start()
        launched = [member for member in self.members if not member.is_running]
        for member in launched:
            member.launch()
        for member in launched:
            member.wait_until_ready()

    def stop(self) -> None:
        """Kill all nodes, including suspended ones. Their data is no longer needed."""
        for member in self.members:
            member.kill()
        self.members[0]._epmd.stop()

    def wipe(self) -> None:
        """Delete all queues, messages, users and policies, and restart on the same addresses."""
        for member in self.members:
            member.kill()
            member.delete_data()
        self.start()

    def recover(self) -> None:
        """Revert any faults that a failed test left behind."""
        for member in self.members:
            member.thaw()
        self._launch()
        for member in self.members:
            member.heal()
        self.wait_until_formed()

    def wait_until_formed(self) -> None:
        """Wait until every node sees every other."""
        if not comes_true(lambda: self.is_formed, within_s=SETTLE_S):
            raise ServerStartError(
                f"cluster did not form; visible nodes: {[self._visible_nodes(member) for member in self.members]}"
            )

    @property
    def is_formed(self) -> bool:
        return all(self._visible_nodes(member) == len(self.members) for member in self.members)

    def is_quorum_critical(self, member: RabbitMember, queue: str) -> bool:
        """Return whether the queue needs `member` for its majority, as `check_if_node_is_quorum_critical` does."""
        return self._try_evaluate(member, IS_CRITICAL % queue) != "false"

    def leader_of(self, queue: str) -> RabbitMember:
        """Return a quorum queue's leader, waiting until a majority of the nodes that report one agree."""
        leaders: list[RabbitMember] = []

        def has_leader() -> bool:
            running = {member.name: member for member in self.members if member.is_running}
            responses = [self._try_evaluate(member, LEADER % queue) for member in running.values()]
            votes = [running[name] for name in responses if name in running]
            leaders[:] = [member for member in running.values() if 2 * votes.count(member) > len(votes)]
            return bool(leaders)

        if not comes_true(has_leader, within_s=SETTLE_S):
            raise RuntimeError(f"{queue} has no leader")
        return leaders[0]

    def _visible_nodes(self, member: RabbitMember) -> int:
        """Count the running nodes that `member` sees. Return 0 if it does not accept clients."""
        response = self._try_evaluate(member, RUNNING)
        return int(response) if re.fullmatch(r"\d+", response) and member.accepts_connections() else 0

    @staticmethod
    def _try_evaluate(member: RabbitMember, expression: str) -> str:
        try:
            return member.evaluate(expression).strip().strip("'")
        except (RuntimeError, subprocess.TimeoutExpired):
            return ""
