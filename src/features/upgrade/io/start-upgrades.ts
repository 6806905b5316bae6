import type { UpgradeHandlers } from "../../../api/contract/contract.ts";
import {
  type Question,
  questionSchema,
  type Standing,
  standingSchema,
} from "../../../api/contract/questions.ts";
import { Cell, messageOf, type NodeId, type ReadableCell, whenCell } from "../../../lib/index.ts";
import { systemClock as clock } from "../../../lib/io/system.ts";
import { nodeName, rulesOf } from "../../../model/state/index.ts";
import type { Base } from "../../../node/base.ts";
import type { UpgradeNews } from "../../../node/report/report-loop.ts";
import type { Content } from "../../../transport/blobs/index.ts";
import { NetworkError, PeerCodec, type PeerNetwork } from "../../../transport/index.ts";
import { nodeObject } from "../../events/index.ts";
import type { EventRecorder } from "../../events/io/event-recorder.ts";
import { UpgradeError } from "../index.ts";
import { Desk } from "./desk.ts";
import { failedTrial, rootOf } from "./launch-daemon.ts";
import { proveWell, spreadMs, type Vitals } from "./prove-well.ts";
import { renewProxy } from "./renew-proxy.ts";
import { Versions } from "./versions.ts";

const protocol = "/skein/upgrade/1";
const codec = new PeerCodec();
/** A request may take 30 s, a package longer: after this the answer is that it is not staged yet. */
const turnMs = 20_000;

export type Upgrades = {
  readonly handlers: UpgradeHandlers;
  readonly news: ReadableCell<UpgradeNews>;
  /** To be called once the whole daemon has started. */
  readonly settleIn: () => void;
};

/** Answers what an upgrade asks of this machine, and passes on what it asks of others. */
export function startUpgrades(
  given: Base,
  parts: Vitals & {
    readonly network: PeerNetwork;
    readonly content: Content;
    readonly events: Pick<EventRecorder, "note">;
    readonly starting: AsyncDisposableStack;
  },
): Upgrades {
  const { network, content, proxy, starting } = parts;
  const { signal } = starting.adopt(new AbortController(), (ending) => ending.abort());
  const base = { ...given, signal };
  const { trial, store, logger } = base;
  const news = new Cell<UpgradeNews>({
    proxyPid: proxy.pid.get(),
    ...(trial && { isUpgrading: true }),
  });
  starting.defer(proxy.pid.subscribe(() => news.set({ ...news.get(), proxyPid: proxy.pid.get() })));
  const versions = new Versions(base.paths.data, rootOf(base.mainPath));
  tellOfFailedTrial(base, parts.events);
  let asker = base.self;
  const desk = new Desk({
    versions,
    rulesInForce: () => rulesOf(store.state.get()),
    read: async function* (piece) {
      await content.fetch(piece, { from: [asker], signal });
      yield* content.read(piece.digest);
    },
    restart: async () => {
      news.set({ ...news.get(), isUpgrading: true });
      clock.sleep(spreadMs, { signal }).then(base.relaunch, () => undefined);
    },
  });

  async function answer(from: NodeId, question: Question): Promise<Standing> {
    if (question.kind !== "stage") return await desk.answer(question);
    asker = from;
    await Promise.race([desk.answer(question), clock.sleep(turnMs, { signal })]);
    return desk.standing();
  }

  network.handle(protocol, async (from, body) =>
    codec.pack(await answer(from, questionSchema.parse(codec.unpack(body)))),
  );

  const askUpgrade: UpgradeHandlers["askUpgrade"] = async ({ params, body, signal }) => {
    const node = store.state
      .get()
      .nodes.values()
      .find(({ name }) => name === params.node);
    if (node === undefined) throw new UpgradeError("invalid", `There is no node "${params.node}".`);
    if (node.id === base.self) return await answer(node.id, body);
    // Since there are upgrades, reports name the proxy.
    const report = parts.observations.get().reports.get(node.id);
    if (report !== undefined && report.proxyPid === undefined) {
      throw new UpgradeError("not_found", "Its daemon is older than upgrades.");
    }
    const reply = await network
      .request(node.id, protocol, codec.pack(body), { signal })
      .catch(inWords);
    return standingSchema.parse(codec.unpack(reply));
  };

  async function settleIn(): Promise<void> {
    if (trial !== undefined) return await proveWell(base, { ...parts, trial, news });
    versions.tidy();
    if (proxy.hasStarted) return;
    await whenCell(parts.routesIndex, (index) => index > 0, { signal });
    await renewProxy(base, proxy);
  }

  const onError = (error: unknown) => {
    if (signal.aborted) return;
    logger.warn({ error: messageOf(error) }, "this version has not taken over");
    trial?.say({ kind: "unwell", reason: messageOf(error) });
  };
  return { handlers: { askUpgrade }, news, settleIn: () => void settleIn().catch(onError) };
}

function tellOfFailedTrial({ store, self, version }: Base, events: Pick<EventRecorder, "note">) {
  const failure = failedTrial();
  if (failure === undefined) return;
  const state = store.state.get();
  const node = nodeName(state, self);
  const message = `${failure}. ${node} is back on ${version}.`;
  events.note({ reason: "UpgradeFailed", object: nodeObject(state, self), node, message });
}

function inWords(cause: unknown): never {
  if (!(cause instanceof NetworkError)) throw cause;
  if (cause.code !== "refused")
    throw new UpgradeError("unreachable", "Its daemon does not answer.", { cause });
  if (cause.remoteCode !== "not_served")
    throw new UpgradeError("conflict", cause.message, { cause });
  throw new UpgradeError("unreachable", "Its daemon is starting.", { cause });
}
