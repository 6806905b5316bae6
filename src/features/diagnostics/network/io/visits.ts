import { z } from "zod";
import { targetSchema } from "../../../../api/contract/network/connectivity.ts";
import type { NodeId } from "../../../../lib/index.ts";
import { timeoutSignal } from "../../../../lib/io/system.ts";
import type { TaskStatus } from "../../../../model/state/index.ts";
import { PeerCodec, type PeerNetwork } from "../../../../transport/index.ts";
import { listensOnLoopback } from "../../../exec/io/loopback-listener.ts";
import { type OnSite, sightSchema } from "./on-site.ts";
import type { MachineNames } from "./own-names.ts";

const protocol = "/skein/names-visit/1";
const packr = new PeerCodec();

export const maxHoldMs = 5_000;
const limitsMs = { names: 3_000, listener: 3_000, call: 15_000 };

const about = { task: z.string().max(64), target: targetSchema };
const errandSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("names") }),
  /** Whether the task keeps the port to its own localhost. */
  z.object({ kind: z.literal("listener"), ...about }),
  z.object({ kind: z.literal("call"), ...about, holdMs: z.int().min(0).max(maxHoldMs) }),
]);
const answerSchema = sightSchema.extend({ isOnLoopback: z.boolean().optional() });

type Errand = z.infer<typeof errandSchema>;
type Answer = z.infer<typeof answerSchema>;

/** Has a machine, this one or another, look at something. Undefined where it does not answer. */
export type Visit = (
  node: NodeId,
  errand: Errand,
  signal: AbortSignal,
) => Promise<Answer | undefined>;

/** Answers the visits of other nodes from now on. */
export function serveVisits(options: {
  readonly network: PeerNetwork;
  readonly onSite: Pick<OnSite, "call">;
  readonly names: () => MachineNames;
  readonly statuses: () => readonly TaskStatus[];
}): Visit {
  const { network, onSite, names, statuses } = options;
  const bounded = ({ kind }: Errand, signal: AbortSignal) =>
    AbortSignal.any([signal, timeoutSignal(limitsMs[kind])]);

  async function answer(errand: Errand, signal: AbortSignal): Promise<Answer> {
    if (errand.kind === "names") return { names: names() };
    const { task, target } = errand;
    if (errand.kind === "call") {
      return await onSite.call(task, { ...target, holdMs: errand.holdMs }, bounded(errand, signal));
    }
    const { pid, address } = statuses().find(({ taskId }) => taskId === task)?.network ?? {};
    if (pid === undefined || address === undefined || target.port === undefined)
      return { names: names() };
    return {
      names: names(),
      isOnLoopback: await listensOnLoopback(pid, target.protocol, target.port),
    };
  }

  network.handle(protocol, async (_, body, { signal }) =>
    packr.pack(await answer(errandSchema.parse(packr.unpack(body)), signal)),
  );
  return async (node, errand, signal) => {
    if (node === network.self) return await answer(errand, signal);
    try {
      const body = await network.request(node, protocol, packr.pack(errand), {
        signal: bounded(errand, signal),
      });
      return answerSchema.parse(packr.unpack(body));
    } catch {
      signal.throwIfAborted();
      return undefined;
    }
  };
}
