// Starts the upgrade feature on a node: its peer RPC, API handler and post-start checks.

import {
  type UpgradeRequest,
  upgradeRequestSchema,
  upgradeStatusSchema,
} from "../../../api/contract/cluster/upgrade.ts";
import type { Handlers } from "../../../api/server/handler.ts";
import { bindHandlers } from "../../../api/server/handler.ts";
import type { NodeId } from "../../../lib/index.ts";
import {
  type Abortable,
  abortOnDispose,
  Cell,
  messageOf,
  type ReadableCell,
  whenCell,
} from "../../../lib/index.ts";
import { nodeName, rulesOf } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { UpgradeNews } from "../../../node/report/report-loop.ts";
import {
  describeFailure,
  NetworkError,
  NotServedError,
  serveUnary,
  unaryProtocol,
} from "../../../transport/index.ts";
import { nodeObject } from "../../events/index.ts";
import type { EventRecorder } from "../../events/io/event-recorder.ts";
import { UpgradeError } from "../index.ts";
import { upgradeHandlers } from "../upgrade-handlers.ts";
import { Desk } from "./desk.ts";
import { failedTrial, rootOf } from "./launch-daemon.ts";
import { proveWell, spreadMs, type Vitals } from "./prove-well.ts";
import { renewProxy } from "./renew-proxy.ts";
import { Versions } from "./versions.ts";

export const upgradeProtocol = unaryProtocol({
  id: "/skein/upgrade/1",
  request: upgradeRequestSchema,
  response: upgradeStatusSchema,
});

/**
 * An RPC may take 30 s, but staging can take longer. After this time the response is "not staged
 * yet".
 */
const turnMs = 20_000;

type Upgrades = {
  readonly handlers: Handlers<"upgrade">;
  readonly news: ReadableCell<UpgradeNews>;
};

/** Handles upgrade requests for this node, and forwards those for other nodes. */
export function startUpgrades(
  given: NodeContext,
  parts: Vitals & {
    readonly events: Pick<EventRecorder, "note">;
  },
): Upgrades {
  const { network, content, proxy, clock, resources } = given;
  const signal = abortOnDispose(resources);
  const context = { ...given, signal };
  const { trial, store, logger } = context;
  const news = new Cell<UpgradeNews>({
    proxyPid: proxy.pid.get(),
    ...(trial && { isUpgrading: true }),
  });
  resources.defer(
    proxy.pid.subscribe(() => news.set({ ...news.get(), proxyPid: proxy.pid.get() })),
  );
  const versions = new Versions(context.paths.data, rootOf(context.mainPath));
  tellOfFailedTrial(context, parts.events);
  let asker = context.self;
  const desk = new Desk({
    versions,
    rulesInForce: () => rulesOf(store.state.get()),
    read: async function* (piece) {
      await content.fetch(piece, { from: [asker], signal });
      yield* content.read(piece.digest);
    },
    restart: async () => {
      news.set({ ...news.get(), isUpgrading: true });
      clock.sleep(spreadMs, { signal }).then(context.relaunch, () => undefined);
    },
  });

  const call = serveUnary({ network, clock }, upgradeProtocol, async (question, { from }) => {
    if (question.kind !== "stage") return await desk.answer(question);
    asker = from;
    await Promise.race([desk.answer(question), clock.sleep(turnMs, { signal })]);
    return desk.standing();
  });

  const ask = async (node: NodeId, body: UpgradeRequest, { signal }: Abortable) => {
    // Every daemon that supports upgrades reports its proxy's pid.
    const report = context.observations.get().reports.get(node);
    if (node !== network.self && report !== undefined && report.proxyPid === undefined) {
      throw new UpgradeError("not_found", "Its daemon is too old to upgrade itself.");
    }
    return await call(node, body, { signal }).catch(inWords);
  };

  async function settleIn(): Promise<void> {
    if (trial !== undefined) return await proveWell(context, { ...parts, trial, news });
    versions.tidy();
    if (proxy.hasStarted) return;
    await whenCell(parts.routesIndex, (index) => index > 0, { signal });
    await renewProxy(context);
  }

  const onError = (error: unknown) => {
    if (signal.aborted) return;
    logger.warn({ error: messageOf(error) }, "failed to activate this version");
    trial?.report({ kind: "unwell", reason: messageOf(error) });
  };
  whenCell(context.hasStarted, Boolean, { signal }).then(settleIn).catch(onError);
  return { handlers: bindHandlers(upgradeHandlers, { state: context.state, ask }), news };
}

function tellOfFailedTrial(
  { store, self, version }: NodeContext,
  events: Pick<EventRecorder, "note">,
) {
  const failure = failedTrial();
  if (failure === undefined) return;
  const state = store.state.get();
  const node = nodeName(state, self);
  const message = `${failure}. ${node} reverted to ${version}.`;
  events.note({ reason: "UpgradeFailed", object: nodeObject(state, self), node, message });
}

function inWords(cause: unknown): never {
  if (!(cause instanceof NetworkError)) throw cause;
  // The caller has ruled out a daemon that is too old.
  if (cause instanceof NotServedError)
    throw new UpgradeError("unreachable", "Its daemon is starting.", { cause });
  const code = cause.code === "refused" ? "conflict" : "unreachable";
  throw new UpgradeError(code, describeFailure(cause, "Its daemon"), { cause });
}
