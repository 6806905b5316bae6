// Makes Docker's embedded DNS address, 127.0.0.11, reach the cluster resolver inside containers.

import { readFile } from "node:fs/promises";
import { embeddedDnsAddress, hasEmbeddedDns } from "../../../../lib/embedded-dns.ts";
import { messageOf } from "../../../../lib/index.ts";
import { runTool } from "../../../../lib/io/run-tool.ts";
import type { DiscoveryBackend } from "../../discovery-status.ts";
import type { ServiceDirectory, ServiceTask } from "../../service-directory.ts";
import { hasProcessExited } from "./identify-source.ts";

const protocols = ["udp", "tcp"];
const table = "ip skein";
const retryMs = 60_000;

type Container = ServiceTask & { readonly address: string; readonly pid: number };
type Outcome = { readonly problem?: string; readonly retryAtMs: number };

/**
 * Installs a route and rules in each container's network namespace. They last as long as the
 * container, independently of the proxy.
 */
export class EmbeddedResolver implements Disposable {
  readonly #rules: string | undefined;
  readonly #outcomes = new Map<string, Outcome>();
  #containers: ReadonlyMap<string, Container> = new Map();
  #isReconciling = false;

  constructor(backend: DiscoveryBackend, resolver: string) {
    this.#rules = formatRedirectCommand(backend, resolver);
  }

  /** Reports at most one problem, since the cause is host-wide. */
  get problems(): readonly string[] {
    return [...this.#outcomes.values()].flatMap(({ problem }) => problem ?? []).slice(0, 1);
  }

  /** Configures containers in the background, since each takes several subprocesses. */
  update({ containers }: ServiceDirectory): void {
    const entries = [...containers].flatMap(([address, serviceTask]) => {
      const { pid, hasTaskAddress } = serviceTask.task.here ?? {};
      // The runtime installs these rules together with the task's address.
      return pid === undefined || hasTaskAddress
        ? []
        : [[`${address} ${pid}`, { ...serviceTask, address, pid }] as const];
    });
    this.#containers = new Map(entries);
    for (const key of this.#outcomes.keys())
      if (!this.#containers.has(key)) this.#outcomes.delete(key);
    void this.reconcile();
  }

  /** Configures the containers that are new or due for a retry, one at a time. Never rejects. */
  async reconcile(): Promise<void> {
    if (this.#isReconciling || this.#rules === undefined) return;
    this.#isReconciling = true;
    for (let due = this.#findDue(); due !== undefined; due = this.#findDue()) {
      const [key, container] = due;
      const outcome = await installRedirect(container, this.#rules);
      if (this.#containers.has(key)) this.#outcomes.set(key, outcome);
    }
    this.#isReconciling = false;
  }

  [Symbol.dispose](): void {
    this.#containers = new Map();
  }

  #findDue(): readonly [string, Container] | undefined {
    const nowMs = performance.now();
    return this.#containers
      .entries()
      .find(([key]) => (this.#outcomes.get(key)?.retryAtMs ?? 0) <= nowMs);
  }
}

async function installRedirect(
  { address, pid, task, service }: Container,
  rules: string,
): Promise<Outcome> {
  const done = { retryAtMs: Infinity };
  const sockets = () => readFile(`/proc/${pid}/net/udp`, "utf8").catch(() => undefined);
  // On a user-defined network, the engine's resolver is present and forwards to the cluster's.
  if (hasEmbeddedDns((await sockets()) ?? "")) return done;
  // Packets from 127.0.0.1 could not leave the namespace. The kernel also accepts this route only
  // where `address` exists, so nothing changes if the pid has been reused.
  const route = `ip route replace local ${embeddedDnsAddress} dev lo src ${address} table local`;
  try {
    await runTool("nsenter", [`--net=/proc/${pid}/ns/net`, "sh", "-c", `${route} && ${rules}`]);
    return done;
  } catch (error) {
    if (hasProcessExited(task) || (await sockets()) === undefined) return done;
    const problem = `Cannot set up DNS at ${embeddedDnsAddress} in containers such as that of ${service.key}: ${messageOf(error)}. Use the nameserver in their /etc/resolv.conf instead.`;
    return { problem, retryAtMs: performance.now() + retryMs };
  }
}

/** Returns an idempotent command that installs the rules. Undefined without a firewall backend. */
export function formatRedirectCommand(
  backend: DiscoveryBackend,
  resolver: string,
): string | undefined {
  if (backend === "iptables") {
    return protocols
      .map(
        (protocol) =>
          `OUTPUT -d ${embeddedDnsAddress} -p ${protocol} --dport 53 -j DNAT --to ${resolver}`,
      )
      .map((rule) => `{ iptables -w -t nat -C ${rule} 2>&- || iptables -w -t nat -I ${rule}; }`)
      .join(" && ");
  }
  if (backend !== "nftables") return undefined;
  const script = (lines: readonly string[]) =>
    [`add table ${table}`, `flush table ${table}`, ...lines].join("; ");
  // Before Linux 5.4, a rule cannot delete from a set.
  return `{ nft '${script(buildStatelessRules(resolver))}' 2>/dev/null || nft '${script(buildNatRules(resolver))}'; }`;
}

/**
 * Rewrites addresses without NAT, since one NAT rule enables conntrack for the whole container and
 * makes each connection 10 % more expensive. The rules record which source ports queried the
 * embedded address, and rewrite the replies to those. A container's own firewall runs between the
 * two chains and sees the resolver's address in both directions.
 */
function buildStatelessRules(resolver: string): readonly string[] {
  return [
    `add chain ${table} asking { type route hook output priority -310; }`,
    `add chain ${table} answered { type filter hook input priority 310; }`,
    ...protocols.flatMap((protocol) => {
      const set = `${protocol}_askers`;
      const queryRule = (server: string, verb: string) =>
        `add rule ${table} asking ip daddr ${server} ${protocol} dport 53 ${verb} @${set} { ${protocol} sport }`;
      return [
        `add set ${table} ${set} { type inet_service; flags dynamic, timeout; timeout 2m; gc-interval 30s; }`,
        queryRule(resolver, "delete"),
        `${queryRule(embeddedDnsAddress, "update")} ip daddr set ${resolver}`,
        `add rule ${table} answered ip saddr ${resolver} ${protocol} sport 53 ${protocol} dport @${set} ip saddr set ${embeddedDnsAddress}`,
      ];
    }),
  ];
}

function buildNatRules(resolver: string): readonly string[] {
  return [
    `add chain ${table} embedded { type nat hook output priority -110; }`,
    ...protocols.map(
      (protocol) =>
        `add rule ${table} embedded ip daddr ${embeddedDnsAddress} ${protocol} dport 53 dnat to ${resolver}`,
    ),
  ];
}
