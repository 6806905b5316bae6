import { spawnSync } from "node:child_process";
import t from "tap";
import { createAddressCache } from "../../../src/node/identity/address-cache.ts";

function createHost() {
  const kernel = {
    addresses: ["10.0.0.1"],
    fingerprint: "a" as string | undefined,
    links: "up" as string | undefined,
    lists: 0,
  };
  let nowMs = 0;
  const poll = createAddressCache({
    list: () => {
      kernel.lists += 1;
      return kernel.addresses;
    },
    fingerprint: () => kernel.fingerprint,
    links: () => kernel.links,
    clock: { monotonic: () => nowMs },
  });
  /** Polls once per second, as the daemon does. */
  const after = (seconds: number) =>
    Array.from({ length: seconds }, () => {
      nowMs += 1_000;
      return poll();
    }).at(-1);
  after(5);
  kernel.lists = 0;
  return { kernel, after };
}

t.test("lists addresses every five minutes while the fingerprints are unchanged", async (t) => {
  const { kernel, after } = createHost();
  t.strictSame(after(600), ["10.0.0.1"]);
  t.equal(kernel.lists, 2);
  kernel.addresses = [];
  t.strictSame(after(300), [], "this catches changes that the fingerprints miss");
});

t.test("detects a carrier change within 15 s, even if links are unreadable", async (t) => {
  const { kernel, after } = createHost();
  for (const [i, links] of ["down", undefined, undefined].entries()) {
    Object.assign(kernel, { addresses: [`10.0.1.${i}`], links });
    t.strictSame(after(15), kernel.addresses);
  }
});

t.test("detects a change at the next poll, even if it lags behind its fingerprint", async (t) => {
  const { kernel, after } = createHost();
  Object.assign(kernel, { addresses: ["10.0.0.2"], fingerprint: "b" });
  t.strictSame(after(1), ["10.0.0.2"]);
  after(2);
  kernel.addresses = ["10.0.0.3"];
  t.strictSame(after(1), ["10.0.0.3"]);
});

t.test("lists on every poll if there is no fingerprint", async (t) => {
  const { kernel, after } = createHost();
  kernel.fingerprint = undefined;
  after(20);
  t.equal(kernel.lists, 20);
});

const mayUnshare = spawnSync("unshare", ["--net", "ip", "link"]).status === 0;
const source = new URL("../../../src/node/identity/address-cache.ts", import.meta.url);
const skip = !mayUnshare && "needs root and ip to create a network namespace";

t.test(
  "the link fingerprint changes with a carrier, but not with container interfaces",
  { skip },
  async (t) => {
    const script = `
    import { execSync } from "node:child_process";
    import { readLinkFingerprint } from "${source}";
    const steps = ["mount -t sysfs none /sys; ip link add eth0 up type veth peer name veth0", "ip link add veth1 type veth peer name veth2", "ip link set veth0 up"];
    console.log(JSON.stringify(steps.map((step) => (execSync(step), readLinkFingerprint().match(/\\d+/g).join()))));`;
    const argv = ["--net", "--mount", process.execPath, "--input-type=module", "-e", script];
    const [pulled, withContainers, plugged] = JSON.parse(`${spawnSync("unshare", argv).stdout}`);
    t.equal(withContainers, pulled);
    t.not(plugged, pulled);
  },
);

t.test(
  "the route fingerprint changes with each address, and is unavailable with many routes",
  { skip },
  async (t) => {
    const script = `
      import { execSync } from "node:child_process";
      import { readRouteFingerprint } from "${source}";
      const after = (input) => (execSync("ip -batch -", { input }), readRouteFingerprint() ?? null);
      const routes = Array.from({ length: 2000 }, (_, i) => "route add 10.9." + (i >> 8) + "." + (i & 255) + " dev lo\\n");
      const steps = ["link set lo up", "", "addr add 10.0.0.1/24 dev lo", "addr add 10.0.0.2/24 dev lo", "addr del 10.0.0.2/24 dev lo", "addr add fd00::1/64 dev lo", "addr del fd00::1/64 dev lo\\naddr add fd00::2/64 dev lo"];
      console.log(JSON.stringify([...steps.map((step) => step + "\\n"), routes.join("")].map(after)));`;
    const argv = ["--net", process.execPath, "--input-type=module", "-e", script];
    const { stdout, stderr } = spawnSync("unshare", argv, { encoding: "utf8" });
    t.equal(stderr, "");
    const [none, same, one, two, oneAgain, six, otherSix, many] = JSON.parse(stdout) as (
      | string
      | null
    )[];
    t.type(none, "string");
    t.equal(same, none);
    t.equal(new Set([none, one, two]).size, 3);
    t.not(oneAgain, two);
    t.equal(new Set([oneAgain, six, otherSix]).size, 3);
    t.equal(many, null);
  },
);
