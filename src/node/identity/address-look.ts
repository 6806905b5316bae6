import { closeSync, openSync, readdirSync, readSync } from "node:fs";
import { type Clock, codeOf } from "../../lib/index.ts";
import { isOfEngine } from "./own-address.ts";

/** A link that is set up has its carrier a little later, and only then its addresses count. */
const settleMs = 5_000;
/** That a cable is pulled or plugged need not show in any table. */
const linksEveryMs = 15_000;
/** /sys may show the links of another network than this process is in. */
const maxAgeMs = 300_000;
/** Some hundreds of addresses and routes. A router may have a million. */
const maxTableBytes = 2 ** 16;

/**
 * The addresses of this machine, for whoever asks every second. To list them the kernel describes
 * each interface in full, and every container has one: milliseconds, which are spent only when a
 * sign has changed, and now and then.
 */
export function addressLook(options: {
  readonly list: () => readonly string[];
  /** Changes when an address comes or goes; undefined where that cannot be told. */
  readonly sign: () => string | undefined;
  /** The same for cables. */
  readonly links: () => string | undefined;
  readonly clock: Pick<Clock, "monotonic">;
}): () => readonly string[] {
  const { list, sign, links, clock } = options;
  let addresses: readonly string[] = [];
  let known: string | undefined;
  let changedAtMs = 0;
  let listedAtMs = 0;
  let linked = { states: links(), atMs: clock.monotonic() };
  const mayLinksDiffer = (nowMs: number) => {
    if (nowMs - linked.atMs < linksEveryMs) return false;
    const before = linked.states;
    linked = { states: links(), atMs: nowMs };
    return linked.states === undefined || linked.states !== before;
  };
  return () => {
    const [present, nowMs] = [sign(), clock.monotonic()];
    if (present === undefined || present !== known) changedAtMs = nowMs;
    known = present;
    if (mayLinksDiffer(nowMs) || nowMs - changedAtMs < settleMs || nowMs - listedAtMs >= maxAgeMs) {
      addresses = list();
      listedAtMs = nowMs;
    }
    return addresses;
  };
}

/** The kernel's routes of IPv4, and how many of IPv6 it has and had: each own address has one. */
export function addressTables(): string | undefined {
  try {
    const four = readTable("/proc/net/fib_trie");
    if (four === undefined) return undefined;
    // A kernel without IPv6 has no file for it. Its list of addresses has one for each container.
    const [, , , present, , , gone] = (readTable("/proc/net/rt6_stats") ?? "").split(" ");
    return `${four}${present} ${gone}`;
  } catch {
    return undefined;
  }
}

/** Whether each of the machine's own interfaces has a carrier, and how often that has changed. */
export function linkStates(): string | undefined {
  const folder = "/sys/class/net";
  try {
    return readdirSync(folder, { withFileTypes: true })
      .filter((entry) => !(entry.isFile() || isOfEngine(entry.name)))
      .flatMap(({ name }) => ["operstate", "carrier_changes"].map((file) => `${name}/${file}`))
      .map((path) => readTable(`${folder}/${path}`))
      .join();
  } catch {
    return undefined;
  }
}

const scratch = Buffer.allocUnsafeSlow(maxTableBytes);

/** Undefined where there is none. @throws RangeError where it is too long to be worth reading. */
function readTable(path: string): string | undefined {
  let file: number;
  try {
    file = openSync(path, "r");
  } catch (error) {
    if (codeOf(error) === "ENOENT") return undefined;
    throw error;
  }
  try {
    for (let length = 0; length < maxTableBytes; ) {
      const read = readSync(file, scratch, length, maxTableBytes - length, null);
      if (read === 0) return scratch.toString("latin1", 0, length);
      length += read;
    }
    throw new RangeError(`${path} has more than ${maxTableBytes} bytes.`);
  } finally {
    closeSync(file);
  }
}
