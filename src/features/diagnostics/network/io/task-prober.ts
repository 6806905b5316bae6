// Probes DNS and connectivity from inside the network namespaces of this node's tasks.

import { networkInterfaces } from "node:os";
import { z } from "zod";
import type { ReachTarget } from "../../../../api/contract/index.ts";
import { messageOf } from "../../../../lib/index.ts";
import { runTool } from "../../../../lib/io/run-tool.ts";
import { timeoutSignal } from "../../../../lib/io/system.ts";
import {
  isInRange,
  numberToIpv4,
  parseCidr,
  type TaskNetwork,
  type TaskStatus,
} from "../../../../model/state/index.ts";
import { serviceZone, taskSearchDomain } from "../../../../proxy/discovery/index.ts";
import { suggestFirewallRule, suggestForwardRule } from "../suggest-firewall-rule.ts";
import { type NodeDiscovery, nodeDiscoverySchema } from "./discovery-status.ts";
import { isMasqueradeMissing } from "./masquerade.ts";
import { type ConnectionProbe, probeFrom, probeResultSchema } from "./probe.ts";

const text = z.string().max(2_000);

export const probeReportSchema = z.object({
  names: nodeDiscoverySchema,
  probed: probeResultSchema.optional(),
  /** Why no probe could be run. */
  untried: text.optional(),
  /**
   * The resolver is unreachable from the task. `rule` is set if a firewall is the cause, and fixes
   * it.
   */
  blocked: z.object({ rule: text.optional() }).optional(),
  lacksWayOut: z.boolean().optional(),
  /** Set if a firewall drops forwarded connections between containers. This command allows them. */
  forwardRule: text.optional(),
});

/**
 * The result of probing from a task. `names` is the node's discovery status, and `lacksWayOut`
 * means that the masquerade rule is missing.
 */
export type ProbeReport = z.infer<typeof probeReportSchema>;

type TaskProberOptions = {
  readonly names: () => NodeDiscovery;
  readonly range: () => string | undefined;
  readonly statuses: () => readonly TaskStatus[];
  readonly isForwardingBlocked: (signal: AbortSignal) => Promise<boolean>;
};

const timeoutMs = 2_000;
/** Each probe spawns one or two processes. */
const maxParallel = 4;

/** Runs probes from this node's tasks. Failures are returned as results, never thrown. */
export class TaskProber {
  readonly #options: TaskProberOptions;
  #activeProbes = 0;

  constructor(options: TaskProberOptions) {
    this.#options = options;
  }

  /** Checks from the oldest running container whether service addresses are reachable. */
  async checkDiscovery(signal: AbortSignal): Promise<ProbeReport> {
    const [oldest] = this.#options
      .statuses()
      .filter(({ phase, network }) => phase === "running" && network?.address !== undefined)
      .sort((a, b) => a.sinceMs - b.sinceMs);
    return await this.#runFrom(oldest?.network, async (origin) => {
      const [resolverCheck, forwardCheck, isMissing] = await Promise.all([
        this.#checkResolver(origin, signal),
        this.#checkForwarding(origin, signal),
        isMasqueradeMissing(runTool),
      ]);
      return { ...resolverCheck, ...forwardCheck, ...(isMissing && { lacksWayOut: true }) };
    });
  }

  async call(
    task: string,
    call: ReachTarget & Pick<ConnectionProbe, "holdMs">,
    signal: AbortSignal,
  ): Promise<ProbeReport> {
    const status = this.#options.statuses().find(({ taskId }) => taskId === task);
    return await this.#runFrom(status?.network, async (origin) => {
      const { pid, address, resolver } = origin;
      const searchDomain = address === undefined ? taskSearchDomain(task) : undefined;
      const probed = await probeFrom(pid, { ...call, resolver, searchDomain, timeoutMs }, signal);
      const mayBeBlocked = ["no_resolver", "timed_out", "unreachable", "refused"].includes(
        probed.outcome,
      );
      return { probed, ...(mayBeBlocked && (await this.#checkResolver(origin, signal))) };
    });
  }

  async #runFrom(
    network: TaskNetwork | undefined,
    probe: (origin: ProbeOrigin) => Promise<Omit<ProbeReport, "names">>,
  ): Promise<ProbeReport> {
    const names = this.#options.names();
    const { resolver } = names;
    if (resolver === undefined)
      return { names, untried: "service discovery is disabled on the node" };
    if (network === undefined) return { names, untried: "no container is running on the node" };
    const { address, pid } = network;
    if (address !== undefined && pid === undefined) {
      return {
        names,
        untried: "its container has just exited, or the daemon cannot see its processes",
      };
    }
    if (this.#activeProbes >= maxParallel)
      return { names, untried: "too many probes are in progress" };
    this.#activeProbes += 1;
    try {
      return { names, ...(await probe({ resolver, ...(address && pid && { address, pid }) })) };
    } catch (error) {
      const hint =
        address === undefined || process.getuid?.() === 0 ? "" : " (the daemon must run as root)";
      return { names, untried: `${messageOf(error).slice(0, 500)}${hint}` };
    } finally {
      this.#activeProbes -= 1;
    }
  }

  async #checkForwarding(
    { address }: ProbeOrigin,
    signal: AbortSignal,
  ): Promise<Pick<ProbeReport, "forwardRule">> {
    const bridge = address === undefined ? undefined : findBridge(address)?.bridge;
    if (bridge === undefined) return {};
    if (!(await this.#options.isForwardingBlocked(timeoutSignal(timeoutMs, signal)))) return {};
    return { forwardRule: await suggestForwardRule(bridge, runTool) };
  }

  /** If the host reaches the resolver but the container does not, a firewall is the cause. */
  async #checkResolver(
    { pid, address, resolver }: ProbeOrigin,
    signal: AbortSignal,
  ): Promise<Pick<ProbeReport, "blocked">> {
    if (await isResolverReachable(pid, resolver, signal)) return {};
    const range = this.#options.range();
    const bridge = address === undefined ? undefined : findBridge(address);
    if (
      range === undefined ||
      bridge === undefined ||
      !(await isResolverReachable(undefined, resolver, signal))
    )
      return { blocked: {} };
    return { blocked: { rule: await suggestFirewallRule({ ...bridge, range }, runTool) } };
  }
}

/** Without a `pid`, the probe runs in the host's network namespace. */
type ProbeOrigin = Pick<TaskNetwork, "address" | "pid"> & { readonly resolver: string };

/** Tests UDP and TCP, with a query that the resolver does not forward. */
async function isResolverReachable(
  pid: number | undefined,
  resolver: string,
  signal: AbortSignal,
): Promise<boolean> {
  const probe = { resolver, protocol: "tcp", timeoutMs, holdMs: 0 } as const;
  const [udp, tcp] = await Promise.all([
    probeFrom(pid, { ...probe, host: `_doctor.${serviceZone}` }, signal),
    probeFrom(pid, { ...probe, host: resolver, port: 53 }, signal),
  ]);
  return udp.outcome !== "no_resolver" && tcp.outcome === "accepted";
}

function findBridge(container: string) {
  for (const [bridge, addresses = []] of Object.entries(networkInterfaces())) {
    for (const { cidr } of addresses) {
      const { first: own, size } = parseCidr(cidr ?? "");
      const first = own - (own % size);
      if (!isInRange({ first, size }, container)) continue;
      return { bridge, subnet: `${numberToIpv4(first)}/${32 - Math.log2(size)}` };
    }
  }
  return undefined;
}

/** Describes an unreachable resolver, with the remedy. */
export function describeBlockedResolver(
  node: string,
  { rule }: NonNullable<ProbeReport["blocked"]>,
): { readonly message: string; readonly remedy: string } {
  return rule === undefined
    ? {
        message: `The DNS resolver on ${node} is not responding.`,
        remedy: `It is part of the proxy: check the proxy's log on ${node}.`,
      }
    : {
        message: `A firewall on ${node} drops DNS queries and service connections from its containers.`,
        remedy: `On ${node}: ${rule}`,
      };
}
