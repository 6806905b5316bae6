import { readFile } from "node:fs/promises";
import { messageOf } from "../../../../lib/index.ts";
import { runTool } from "../../../../lib/io/run-tool.ts";
import type { Directory, Party } from "../../directory.ts";
import type { NameWay } from "../../names-status.ts";
import { hasEnded } from "./known-names.ts";

/** Where Docker has a name server on the networks of Compose; settings of nginx and HAProxy name it. */
const embedded = "127.0.0.11";
/** The same as /proc shows it, in either order of bytes. */
const embeddedSocket = /^ *\d+: (?:0B00007F|7F00000B):/m;
const protocols = ["udp", "tcp"];
const table = "ip skein";
const retryMs = 60_000;

type Guest = Party & { readonly address: string; readonly pid: number };
type Outcome = { readonly problem?: string; readonly retryAtMs: number };

/**
 * Leads the questions that containers put to 127.0.0.11 to the cluster's resolver, by a route and
 * rules in their own networks. These last as long as the container, whatever becomes of the proxy.
 */
export class EmbeddedResolver implements Disposable {
  readonly #rules: string | undefined;
  readonly #outcomes = new Map<string, Outcome>();
  #guests: ReadonlyMap<string, Guest> = new Map();
  #isWorking = false;

  constructor(way: NameWay, resolver: string) {
    this.#rules = rulesCommand(way, resolver);
  }

  /** One at the most: the cause is the machine's. */
  get problems(): readonly string[] {
    return [...this.#outcomes.values()].flatMap(({ problem }) => problem ?? []).slice(0, 1);
  }

  /** No table waits for it: each container takes a few programs to be run. */
  follow({ containers }: Directory): void {
    const guests = [...containers].flatMap(([address, party]) => {
      const pid = party.task.here?.pid;
      return pid === undefined ? [] : [[`${address} ${pid}`, { ...party, address, pid }] as const];
    });
    this.#guests = new Map(guests);
    for (const key of this.#outcomes.keys()) if (!this.#guests.has(key)) this.#outcomes.delete(key);
    void this.work();
  }

  /** Sees to those that are new, or due for another try, one at a time. Never rejects. */
  async work(): Promise<void> {
    if (this.#isWorking || this.#rules === undefined) return;
    this.#isWorking = true;
    for (let due = this.#due(); due !== undefined; due = this.#due()) {
      const [key, guest] = due;
      const outcome = await lead(guest, this.#rules);
      if (this.#guests.has(key)) this.#outcomes.set(key, outcome);
    }
    this.#isWorking = false;
  }

  [Symbol.dispose](): void {
    this.#guests = new Map();
  }

  #due(): readonly [string, Guest] | undefined {
    const nowMs = performance.now();
    return this.#guests
      .entries()
      .find(([key]) => (this.#outcomes.get(key)?.retryAtMs ?? 0) <= nowMs);
  }
}

async function lead({ address, pid, task, service }: Guest, rules: string): Promise<Outcome> {
  const done = { retryAtMs: Infinity };
  const sockets = () => readFile(`/proc/${pid}/net/udp`, "utf8").catch(() => undefined);
  // On a network of the user's the engine's own is there, and asks the cluster's.
  if (embeddedSocket.test((await sockets()) ?? "")) return done;
  // What comes from 127.0.0.1 could not leave. And the kernel takes this route only in the network
  // that has the address: should the pid be another process's by now, nothing is changed.
  const route = `ip route replace local ${embedded} dev lo src ${address} table local`;
  try {
    await runTool("nsenter", [`--net=/proc/${pid}/ns/net`, "sh", "-c", `${route} && ${rules}`]);
    return done;
  } catch (error) {
    if (hasEnded(task) || (await sockets()) === undefined) return done;
    const problem = `No name server answers at ${embedded} in containers such as that of ${service.key}: ${messageOf(error)}. Name the one of their /etc/resolv.conf instead.`;
    return { problem, retryAtMs: performance.now() + retryMs };
  }
}

/** It may be repeated. Undefined where the machine has no firewall to do it with. */
export function rulesCommand(way: NameWay, resolver: string): string | undefined {
  if (way === "iptables") {
    return protocols
      .map((protocol) => `OUTPUT -d ${embedded} -p ${protocol} --dport 53 -j DNAT --to ${resolver}`)
      .map((rule) => `{ iptables -w -t nat -C ${rule} 2>&- || iptables -w -t nat -I ${rule}; }`)
      .join(" && ");
  }
  if (way !== "nftables") return undefined;
  const script = (lines: readonly string[]) =>
    [`add table ${table}`, `flush table ${table}`, ...lines].join("; ");
  // Before Linux 5.4 no rule can delete from a set.
  return `{ nft '${script(rewriting(resolver))}' 2>/dev/null || nft '${script(translating(resolver))}'; }`;
}

/**
 * One rule of NAT has the kernel follow all connections of the container, which makes each a tenth
 * dearer. These only note the ports that have asked there, whose answers have to come from there.
 * A firewall of the container's own stands between the two chains, and sees the resolver both ways.
 */
function rewriting(resolver: string): readonly string[] {
  return [
    `add chain ${table} asking { type route hook output priority -310; }`,
    `add chain ${table} answered { type filter hook input priority 310; }`,
    ...protocols.flatMap((protocol) => {
      const set = `${protocol}_askers`;
      const asking = (server: string, verb: string) =>
        `add rule ${table} asking ip daddr ${server} ${protocol} dport 53 ${verb} @${set} { ${protocol} sport }`;
      return [
        `add set ${table} ${set} { type inet_service; flags dynamic, timeout; timeout 2m; gc-interval 30s; }`,
        asking(resolver, "delete"),
        `${asking(embedded, "update")} ip daddr set ${resolver}`,
        `add rule ${table} answered ip saddr ${resolver} ${protocol} sport 53 ${protocol} dport @${set} ip saddr set ${embedded}`,
      ];
    }),
  ];
}

function translating(resolver: string): readonly string[] {
  return [
    `add chain ${table} embedded { type nat hook output priority -110; }`,
    ...protocols.map(
      (protocol) =>
        `add rule ${table} embedded ip daddr ${embedded} ${protocol} dport 53 dnat to ${resolver}`,
    ),
  ];
}
