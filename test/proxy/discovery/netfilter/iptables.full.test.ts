import { spawn, spawnSync } from "node:child_process";
import { on } from "node:events";
import { join } from "node:path";
import t, { type Test } from "tap";
import type { NatPlan } from "../../../../src/proxy/discovery/wiring.ts";
import type { Orders } from "./iptables-guest.ts";

const bridgeSetting = "/proc/sys/net/bridge/bridge-nf-call-iptables";
const probe = `iptables -t nat -S && ip link add br0 type bridge && echo 1 >${bridgeSetting}`;
const isPossible = spawnSync("unshare", ["--net", "sh", "-c", probe]).status === 0;
const skip = isPossible ? false : "needs root, ip, iptables and br_netfilter";
const noPing = spawnSync("busybox", ["true"]).status === 0 ? false : "needs busybox";

const [resolver, otherResolver] = ["198.18.0.1", "198.18.0.2"];
const [web, db, shop] = ["198.18.1.1", "198.18.1.2", "198.18.1.3"];
/** Three client containers and two server containers on the bridge. */
const [app, closed, unknown] = ["10.1.0.2", "10.1.0.3", "10.1.0.4"];
const [friend, stranger] = ["10.1.0.5", "10.1.0.6"];
const [gateway, lan, own] = ["10.1.0.1", "10.2.0.2", "0.0.0.0"];

const wiring: NatPlan = {
  range: "198.18.0.0/15",
  resolver,
  bridges: ["br0"],
  subnets: ["10.1.0.0/24"],
  servicePorts: [
    { protocol: "udp", address: resolver, port: 53, listener: 61_053 },
    { protocol: "tcp", address: web, port: 80, listener: 61_000 },
    { protocol: "tcp", address: db, port: 80, listener: 61_000 },
  ],
  containers: [app, closed, friend, stranger].map((address, at) => ({
    address,
    virtualIp: `198.18.2.${at}`,
    service: shop,
    isInternal: address === closed,
  })),
  groups: [
    { members: [app, closed], addresses: [web], neighbours: [friend] },
    { members: [friend, stranger], addresses: [], neighbours: [] },
  ],
  fastPaths: [],
  expects: undefined,
};

function namespace(t: Test) {
  const argv = ["--net", process.execPath, join(import.meta.dirname, "iptables-guest.ts")];
  const child = spawn("unshare", argv, {
    stdio: ["ignore", "ignore", "inherit", "ipc"],
  }).setMaxListeners(0);
  t.teardown(() => void child.kill());
  let sent = 0;
  async function tell<Name extends keyof Orders>(
    name: Name,
    ...args: Parameters<Orders[Name]>
  ): Promise<Awaited<ReturnType<Orders[Name]>>> {
    sent += 1;
    const id = sent;
    child.send([id, name, args]);
    for await (const [reply] of on(child, "message", { close: ["exit"] })) {
      if (reply.error !== undefined) throw new Error(reply.error);
      if (reply.id === id) return reply.value;
    }
    throw new Error("the guest process exited");
  }
  return Object.assign(tell, { pid: child.pid });
}

/** Builds a host with a bridge, a LAN neighbour and a Docker-style published port. */
async function build(t: Test) {
  const [machine, callers, called, outside] = [
    namespace(t),
    namespace(t),
    namespace(t),
    namespace(t),
  ];
  await Promise.all([machine, callers, called, outside].map((each) => each("listen", 22)));
  await machine(
    "sh",
    `ip link set lo up; ip route add local ${wiring.range} dev lo
    echo 1 >/proc/sys/net/ipv4/ip_forward; echo 1 >${bridgeSetting}
    ip link add br0 up type bridge; ip addr add ${gateway}/24 dev br0
    ip link add v0 up master br0 type veth peer eth0 netns ${callers.pid}
    ip link add v1 up master br0 type veth peer eth0 netns ${called.pid}
    ip link add lan up type veth peer eth0 netns ${outside.pid}; ip addr add 10.2.0.1/24 dev lan
    iptables -t nat -N DOCKER
    iptables -t nat -A DOCKER -p tcp -m multiport --dports 80,81 -j DNAT --to ${stranger}:22
    for c in PREROUTING OUTPUT; do iptables -t nat -A $c -m addrtype --dst-type LOCAL -j DOCKER; done`,
  );
  const joining = (via: string, ...addresses: readonly string[]) =>
    `for a in ${addresses.join(" ")}; do ip addr add $a/24 dev eth0; done
    ip link set eth0 up; ip route add default via ${via}`;
  await Promise.all([
    callers("sh", joining(gateway, app, closed, unknown)),
    called("sh", joining(gateway, friend, stranger)),
    outside("sh", joining("10.2.0.1", lan)),
    machine("listen", 61_000),
    machine("listen", 61_001),
    machine("listen", 61_053, resolver),
  ]);
  const homes = { [own]: machine, [lan]: outside, [friend]: called };
  async function expect(t: Test, ...calls: readonly (readonly [string, string, string])[]) {
    const made = calls.map(async ([from, to, wanted]) => {
      const waitMs = wanted === "dropped" ? 100 : 5_000;
      t.equal(
        await (homes[from] ?? callers)("call", `${from} ${to}`, waitMs),
        wanted,
        `${from} to ${to}: ${wanted}`,
      );
    });
    await Promise.all(made);
  }
  return { machine, callers, expect };
}

t.test("the iptables backend", { skip }, async (t) => {
  const { machine, callers, expect } = await build(t);
  const rules = () => machine("sh", "for t in mangle nat filter; do iptables -t $t -S; done");
  const atFirst = await rules();
  await expect(t, [app, `${stranger}:22`, `${stranger}:22`], [lan, `${web}:22`, `${web}:22`]);
  t.beforeEach(() => machine("apply", wiring));

  await t.test("redirects allowed clients to the listener", (t) =>
    expect(
      t,
      [app, `${web}:80`, `${web}:61000`],
      [closed, `${web}:80`, `${web}:61000`],
      [own, `${db}:80`, `${db}:61000`],
      [unknown, `${resolver}:53/udp`, `${resolver}:61053`],
    ),
  );

  await t.test("lets a virtual IP answer pings", { skip: noPing }, async (t) => {
    for (const from of [machine, callers]) await t.resolves(from("sh", `busybox ping -c1 ${web}`));
  });

  await t.test("rejects the rest of the range, even on ports that the host uses", (t) =>
    expect(
      t,
      [app, `${db}:80`, "refused"],
      ...[app, own].flatMap((from) =>
        ["22", "22/udp", "81", "61000"].map((port) => [from, `${web}:${port}`, "refused"] as const),
      ),
    ),
  );

  await t.test("blocks unknown and external sources from listeners, and nothing else", (t) =>
    expect(
      t,
      [unknown, `${web}:80`, "dropped"],
      [lan, `${web}:80`, "dropped"],
      [lan, `${web}:22`, "dropped"],
      [lan, `${resolver}:53/udp`, "dropped"],
      [lan, `${resolver}:61053/udp`, "dropped"],
      [lan, `${gateway}:61000`, "refused"],
      [lan, `${gateway}:80`, `${stranger}:22`],
      [unknown, `${stranger}:22`, `${stranger}:22`],
    ),
  );

  await t.test("isolates containers even after Docker inserts its rules first", async (t) => {
    await machine("sh", "iptables -I FORWARD -j ACCEPT");
    await expect(
      t,
      [app, `${friend}:22`, `${friend}:22`],
      [friend, `${app}:22`, "dropped"],
      [app, `${stranger}:22`, "dropped"],
      [app, `${lan}:22`, `${lan}:22`],
      [app, `${gateway}:22`, `${gateway}:22`],
      [closed, `${friend}:22`, `${friend}:22`],
      [closed, `${lan}:22`, "dropped"],
      [closed, `${gateway}:22`, "refused"],
      [own, `${closed}:22`, `${closed}:22`],
    );
    await machine("sh", "iptables -D FORWARD -j ACCEPT");
  });

  await t.test("blocks traffic to a starting container until it is known", async (t) => {
    await expect(t, [friend, `${unknown}:22`, `${unknown}:22`]);
    await machine("apply", { ...wiring, expects: "apart" });
    await expect(t, [friend, `${unknown}:22`, "dropped"], [app, `${friend}:22`, `${friend}:22`]);
  });

  await t.test("blocks traffic from a starting container until it is known", async (t) => {
    await machine("apply", { ...wiring, expects: "apart" });
    await expect(t, [unknown, `${friend}:22`, "dropped"], [unknown, `${lan}:22`, `${lan}:22`]);
    await machine("apply", { ...wiring, expects: "internal" });
    await expect(
      t,
      [unknown, `${lan}:22`, "dropped"],
      [unknown, `${gateway}:22`, "dropped"],
      [app, `${lan}:22`, `${lan}:22`],
    );
  });

  await t.test("does not restrict other networks while a container starts", async (t) => {
    await machine("apply", { ...wiring, subnets: ["10.3.0.0/24"], expects: "internal" });
    await expect(
      t,
      [unknown, `${lan}:22`, `${lan}:22`],
      [unknown, `${gateway}:22`, `${gateway}:22`],
    );
  });

  await t.test("writes the same rules incrementally as from scratch", async (t) => {
    const next = { ...wiring, groups: [{ members: [app], addresses: [db], neighbours: [] }] };
    await machine("apply", next);
    await expect(t, [app, `${web}:80`, "refused"], [app, `${db}:80`, `${db}:61000`]);
    const changed = await rules();
    await machine("apply", wiring);
    await machine("restart");
    await machine("apply", next);
    t.equal(await rules(), changed);
  });

  await t.test("detects and restores removed or displaced rules", async (t) => {
    const whole = await rules();
    for (const harm of [
      "iptables -F",
      `iptables -t mangle -F SKEIN-${resolver}-APART`,
      "iptables -t nat -D PREROUTING -j SKEIN; iptables -t nat -A PREROUTING -j SKEIN",
    ]) {
      await machine("sh", harm);
      t.equal((await machine("examine", resolver)).isWhole, false, harm);
      await machine("apply", wiring);
    }
    t.equal(await rules(), whole);
    t.same(await machine("examine", resolver), {
      isWhole: true,
      problems: [],
      resolvers: [resolver],
    });
  });

  await t.test("reports when bridged traffic is not filtered", async (t) => {
    await machine("sh", `echo 0 >${bridgeSetting}`);
    t.match((await machine("examine", resolver)).problems.join(), /modprobe br_netfilter/);
  });

  await t.test("supports two daemons on one host, and removes all their rules", async (t) => {
    await machine("remove", resolver, resolver);
    const other: NatPlan = {
      ...wiring,
      resolver: otherResolver,
      servicePorts: [web, shop].map((address) => ({
        protocol: "tcp",
        address,
        port: 80,
        listener: 61_001,
      })),
      containers: [{ address: unknown, virtualIp: "198.18.3.1", service: shop, isInternal: false }],
      groups: [{ members: [unknown], addresses: [web], neighbours: [] }],
    };
    await Promise.all([machine("apply", wiring), machine("apply", other)]);
    await expect(
      t,
      [app, `${web}:80`, `${web}:61000`],
      [unknown, `${web}:80`, `${web}:61001`],
      [app, `${shop}:80`, "refused"],
      [unknown, `${db}:80`, "refused"],
      [own, `${db}:80`, `${db}:61000`],
      [own, `${shop}:80`, `${shop}:61001`],
    );
    await machine("remove", resolver, otherResolver);
    t.equal((await machine("examine", resolver)).isWhole, true);
    await machine("remove", resolver, resolver);
    t.equal(await rules(), atFirst);
  });
});
