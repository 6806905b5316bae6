import { networkInterfaces } from "node:os";
import { z } from "zod";
import type { Target } from "../../../../api/contract/index.ts";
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
  /** What a call came to, */
  probed: probedSchema.optional(),
  /** or why none could be made. */
  untried: text.optional(),
  /** The resolver does not answer there. With a `rule`, a firewall is why, and that mends it. */
  blocked: z.object({ rule: text.optional() }).optional(),
  lacksWayOut: z.boolean().optional(),
});

/** What a machine has seen from the place of one of its tasks. */
export type Sight = z.infer<typeof sightSchema>;

type OnSiteOptions = {
  readonly names: () => MachineNames;
  readonly range: () => string | undefined;
  readonly statuses: () => readonly TaskStatus[];
};

const patienceMs = 2_000;
/** Each takes a process or two. */
const maxParallel = 4;

/** Makes calls from where the tasks of this machine are. A failure is a finding: nothing throws. */
export class OnSite {
  readonly #options: OnSiteOptions;
  #underWay = 0;

  constructor(options: OnSiteOptions) {
    this.#options = options;
  }

  /** Whether containers get to the fixed addresses at all, as seen by the one that is here longest. */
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
    call: Target & Pick<Probe, "holdMs">,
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
    if (resolver === undefined) return { names, untried: "names are off there" };
    if (network === undefined) return { names, untried: "no container runs there" };
    const { address, pid } = network;
    if (address !== undefined && pid === undefined) {
      return {
        names,
        untried: "its container has just ended, or the daemon does not see its processes",
      };
    }
    if (this.#underWay >= maxParallel) return { names, untried: "too many tries are under way" };
    this.#underWay += 1;
    try {
      return { names, ...(await look({ resolver, ...(address && pid && { address, pid }) })) };
    } catch (error) {
      const hint =
        address === undefined || process.getuid?.() === 0
          ? ""
          : " (it takes a daemon that runs as root)";
      return { names, untried: `${messageOf(error).slice(0, 500)}${hint}` };
    } finally {
      this.#underWay -= 1;
    }
  }

  /** What answers the machine itself and not its container, a firewall keeps from the container. */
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

/** Without a `pid`: the machine itself. */
type Place = Pick<TaskNetwork, "address" | "pid"> & { readonly resolver: string };

/** By UDP and by TCP. The question is one that it passes on to nobody. */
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

/** What it means that a machine's resolver is not heard, and what to do. */
export function blockedWords(
  node: string,
  { rule }: NonNullable<Sight["blocked"]>,
): { readonly message: string; readonly remedy: string } {
  return rule === undefined
    ? {
        message: `The resolver of ${node} does not answer.`,
        remedy: `It is a part of the proxy: look at the proxy's log on ${node}.`,
      }
    : {
        message: `A firewall on ${node} drops what its containers send to names and services.`,
        remedy: `On ${node}: ${rule}`,
      };
}
