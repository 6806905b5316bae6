// Reboots this node's host on request, and only while no other node is down or going down.
//
// There is no lock to hold across a reboot. A node first marks itself as going down, and then asks
// all others. Of two nodes that try at once, at least one sees the other's mark and gives up.

import { z } from "zod";
import { type RebootRequest, rebootRequestSchema } from "../../../api/contract/cluster/reboot.ts";
import { type Abortable, messageOf, type NodeId } from "../../../lib/index.ts";
import { shutdownExpiryMs } from "../../../model/state/scheduling/shutdown.ts";
import type { FactsSource } from "../../../node/facts.ts";
import { fanOut, type RpcHost, serveUnary, unaryProtocol } from "../../../transport/index.ts";
import type { HostStatus } from "../restart-blockers.ts";
import { withoutIgnored } from "./ignore.ts";

const statusProtocol = unaryProtocol({
  id: "/skein/host-status/1",
  request: z.undefined(),
  response: z.object({ bootId: z.string(), isGoingDown: z.boolean(), isCaughtUp: z.boolean() }),
  timeoutMs: 3_000,
});

const checkProtocol = unaryProtocol({
  id: "/skein/reboot-check/1",
  request: z.undefined(),
  response: z.object({ bootId: z.string(), refusal: z.string().exactOptional() }),
});

const outcomeSchema = z.union([
  z.object({ kind: z.enum(["started", "repeated"]) }),
  /** `blocked` may pass by itself; `refused` needs the operator. */
  z.object({ kind: z.enum(["blocked", "refused"]), message: z.string() }),
]);

type Outcome = z.infer<typeof outcomeSchema>;

const rebootProtocol = unaryProtocol({
  id: "/skein/reboot/1",
  request: rebootRequestSchema,
  response: outcomeSchema,
});

export type RebootableHost = {
  readonly bootId: () => Promise<string>;
  /** Why the host must not be rebooted, and the remedy. */
  readonly findRefusal: (options: Abortable) => Promise<string | undefined>;
  /** Resolves once the shutdown has begun. */
  readonly reboot: () => Promise<void>;
};

type Deps = RpcHost &
  FactsSource & {
    readonly host: RebootableHost;
    readonly isShuttingDown: () => boolean;
    readonly isCaughtUp: () => boolean;
  };

export type RebootService = ReturnType<typeof serveReboots>;

/** Serves the protocols, and returns their clients. */
export function serveReboots(deps: Deps) {
  const { clock, facts, host } = deps;
  let isDeciding = false;
  /** Expires, in case the host accepted the reboot and never carried it out. */
  let rebootingUntilMs = Number.NEGATIVE_INFINITY;
  const isRebooting = () => clock.monotonic() < rebootingUntilMs;

  const fetchStatus = serveUnary(deps, statusProtocol, async () => ({
    bootId: await host.bootId(),
    isGoingDown: isDeciding || isRebooting() || deps.isShuttingDown(),
    isCaughtUp: deps.isCaughtUp(),
  }));

  async function askAll({ signal }: Abortable): Promise<ReadonlyMap<NodeId, HostStatus>> {
    const ask = (node: NodeId, options: Abortable) => fetchStatus(node, undefined, options);
    return (await fanOut(facts().state.nodes.keys(), ask, { clock, signal })).results;
  }

  async function decide({ bootId, ignore }: RebootRequest, options: Abortable): Promise<Outcome> {
    const refusal = await host.findRefusal(options);
    if (refusal !== undefined) return { kind: "refused", message: refusal };
    const { listRebootBlockers } = await import("./blockers.ts");
    const hosts = new Map(await askAll(options));
    // This node's own mark is no obstacle.
    const own = { bootId, isGoingDown: deps.isShuttingDown(), isCaughtUp: deps.isCaughtUp() };
    hosts.set(deps.network.self, own);
    const [blocker] = withoutIgnored(listRebootBlockers(facts(), hosts), ignore);
    if (blocker) return { kind: "blocked", message: blocker.message };
    options.signal.throwIfAborted();
    try {
      await host.reboot();
    } catch (error) {
      return { kind: "refused", message: messageOf(error) };
    }
    rebootingUntilMs = clock.monotonic() + shutdownExpiryMs;
    return { kind: "started" };
  }

  const check = serveUnary(deps, checkProtocol, async (_, options) => {
    const refusal = await host.findRefusal(options);
    return { bootId: await host.bootId(), ...(refusal && { refusal }) };
  });

  const reboot = serveUnary(deps, rebootProtocol, async (request, options): Promise<Outcome> => {
    if (request.bootId !== (await host.bootId()) || isRebooting()) return { kind: "repeated" };
    if (isDeciding) return { kind: "blocked", message: "another request is being checked" };
    isDeciding = true;
    try {
      return await decide(request, options);
    } finally {
      isDeciding = false;
    }
  });

  return { askAll, check, reboot };
}
