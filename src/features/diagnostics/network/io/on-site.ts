// Probes DNS and connectivity from inside the network namespaces of this node's tasks.

import { networkInterfaces } from "node:os";
import { z } from "zod";
import type { ReachTarget } from "../../../../api/contract/index.ts";
import { messageOf } from "../../../../lib/index.ts";
import { runTool } from "../../../../lib/io/run-tool.ts";
import {
  addressText,
  isInRange,
  rangeOf,
  type TaskNetwork,
  type TaskStatus,
} from "../../../../model/state/index.ts";
import { askerDomain, serviceZone } from "../../../../proxy/discovery/index.ts";
import { missingRule } from "../missing-rule.ts";
import { type MachineNames, machineNamesSchema } from "./own-names.ts";
import { type Probe, probedSchema, probeFrom } from "./probe.ts";
import { lacksWayOut } from "./way-out.ts";

const text = z.string().max(2_000);

export const sightSchema = z.object({
  names: machineNamesSchema,
  probed: probedSchema.optional(),
  /** Why no probe could be run. */
  untried: text.optional(),
  /**
   * The resolver is unreachable from the task. `rule` is set if a firewall is the cause, and fixes
   * it.
   */
  blocked: z.object({ rule: text.optional() }).optional(),
  lacksWayOut: z.boolean().optional(),
});

/**
 * The result of probing from a task. `names` is the node's discovery status, and `lacksWayOut`
 * means that the masquerade rule is missing.
 */
export type Sight = z.infer<typeof sightSchema>;

type OnSiteOptions = {
  readonly names: () => MachineNames;
  readonly range: () => string | undefined;
  readonly statuses: () => readonly TaskStatus[];
};

const patienceMs = 2_000;
/** Each probe spawns one or two processes. */
const maxParallel = 4;

/** Runs probes from this node's tasks. Failures are returned as results, never thrown. */
export class OnSite {
  readonly #options: OnSiteOptions;
  #underWay = 0;

  constructor(options: OnSiteOptions) {
    this.#options = options;
  }

  /** Checks from the oldest running container whether service addresses are reachable. */
  async examine(signal: AbortSignal): Promise<Sight> {
    const [oldest] = this.#options
      .statuses()
      .filter(({ phase, network }) => phase === "running" && network?.address !== undefined)
      .sort((a, b) => a.sinceMs - b.sinceMs);
    return await this.#from(oldest?.network, async (place) => {
      const [knocked, lacks] = await Promise.all([
        this.#knock(place, signal),
        lacksWayOut(runTool),
      ]);
      return { ...knocked, ...(lacks && { lacksWayOut: true }) };
    });
  }

  async call(
    task: string,
    call: ReachTarget & Pick<Probe, "holdMs">,
    signal: AbortSignal,
  ): Promise<Sight> {
    const status = this.#options.statuses().find(({ taskId }) => taskId === task);
    return await this.#from(status?.network, async (place) => {
      const { pid, address, resolver } = place;
      const searchDomain = address === undefined ? askerDomain(task) : undefined;
      const probed = await probeFrom(pid, { ...call, resolver, searchDomain, patienceMs }, signal);
      const mayBeBlocked = ["no_resolver", "timed_out", "unreachable", "refused"].includes(
        probed.outcome,
      );
      return { probed, ...(mayBeBlocked && (await this.#knock(place, signal))) };
    });
  }

  async #from(
    network: TaskNetwork | undefined,
    look: (place: Place) => Promise<Omit<Sight, "names">>,
  ): Promise<Sight> {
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
    if (this.#underWay >= maxParallel) return { names, untried: "too many probes are in progress" };
    this.#underWay += 1;
    try {
      return { names, ...(await look({ resolver, ...(address && pid && { address, pid }) })) };
    } catch (error) {
      const hint =
        address === undefined || process.getuid?.() === 0 ? "" : " (the daemon must run as root)";
      return { names, untried: `${messageOf(error).slice(0, 500)}${hint}` };
    } finally {
      this.#underWay -= 1;
    }
  }

  /** If the host reaches the resolver but the container does not, a firewall is the cause. */
  async #knock(
    { pid, address, resolver }: Place,
    signal: AbortSignal,
  ): Promise<Pick<Sight, "blocked">> {
    if (await isResolverHeard(pid, resolver, signal)) return {};
    const range = this.#options.range();
    const bridge = address === undefined ? undefined : bridgeOf(address);
    if (
      range === undefined ||
      bridge === undefined ||
      !(await isResolverHeard(undefined, resolver, signal))
    )
      return { blocked: {} };
    return { blocked: { rule: await missingRule({ ...bridge, range }, runTool) } };
  }
}

/** Without a `pid`, the probe runs in the host's network namespace. */
type Place = Pick<TaskNetwork, "address" | "pid"> & { readonly resolver: string };

/** Tests UDP and TCP, with a query that the resolver does not forward. */
async function isResolverHeard(
  pid: number | undefined,
  resolver: string,
  signal: AbortSignal,
): Promise<boolean> {
  const probe = { resolver, protocol: "tcp", patienceMs, holdMs: 0 } as const;
  const [asked, called] = await Promise.all([
    probeFrom(pid, { ...probe, host: `_doctor.${serviceZone}` }, signal),
    probeFrom(pid, { ...probe, host: resolver, port: 53 }, signal),
  ]);
  return asked.outcome !== "no_resolver" && called.outcome === "accepted";
}

function bridgeOf(container: string) {
  for (const [bridge, addresses = []] of Object.entries(networkInterfaces())) {
    for (const { cidr } of addresses) {
      const { first: own, size } = rangeOf(cidr ?? "");
      const first = own - (own % size);
      if (!isInRange({ first, size }, container)) continue;
      return { bridge, subnet: `${addressText(first)}/${32 - Math.log2(size)}` };
    }
  }
  return undefined;
}

/** Describes an unreachable resolver, with the remedy. */
export function blockedWords(
  node: string,
  { rule }: NonNullable<Sight["blocked"]>,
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
