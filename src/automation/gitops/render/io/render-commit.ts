// Fetches a commit, and renders it in a worker thread. Parsing, hashing and packing files can take
// seconds, for which the leader must not miss its heartbeats.

import { mkdir, mkdtempDisposable, realpath } from "node:fs/promises";
import { join } from "node:path";
import { raceAbort, withTimeout } from "../../../../lib/async.ts";
import { type Abortable, assert, messageOf } from "../../../../lib/index.ts";
import { systemClock, timeoutSignal } from "../../../../lib/io/system.ts";
import { lazy } from "../../../../lib/lazy.ts";
import { formatSeconds } from "../../../../lib/units.ts";
import type { DownloadCharts } from "../../charts/remote-chart.ts";
import { renderTimeoutMs } from "../limits.ts";
import {
  type Remote,
  RenderError,
  type Rendered,
  type RenderedCompose,
  type RenderSettings,
} from "../rendered.ts";
import type { ClusterAgeKeys } from "./age-key.ts";
import { fetchCommit } from "./git.ts";
import type { DaemonMethods, RendererMethods } from "./renderer.ts";
import { connectThreads } from "./thread-calls.ts";

type RenderRequest = ClusterAgeKeys & {
  readonly remote: Remote;
  readonly commit: string;
  readonly settings: RenderSettings;
  /** The parent of the temporary checkout. */
  readonly directory: string;
  readonly downloadCharts: DownloadCharts;
};

type Caller = Parameters<RenderedCompose["prepare"]>[0];

/** How long the thread has to stop its programs before it is terminated. */
const cancelTimeoutMs = 2_000;

/** @throws RenderError */
export async function renderCommit(
  { remote, commit, settings, directory, downloadCharts, ...keys }: RenderRequest,
  { signal }: Abortable,
): Promise<Rendered & { readonly oldKeyFiles: readonly string[] }> {
  await using resources = new AsyncDisposableStack();
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const scratch = resources.use(
    await mkdtempDisposable(join(await realpath(directory), "commit-")),
  );
  let caller: Caller | undefined;
  // The thread loads its code during the fetch.
  const call = await startRenderer(resources, () => {
    assert(caller, "the renderer calls the API only while it prepares services");
    return caller;
  });
  const { subject, ...tree } = await fetchCommit(remote, {
    commit,
    directory: scratch.path,
    signal,
  });
  const reason = new RenderError(
    "unavailable",
    `Rendering ${settings.path || "."} timed out after ${formatSeconds(renderTimeoutMs)}. Check its templates for a loop, or split the source.`,
  );
  const result = await withTimeout(
    systemClock,
    { timeoutMs: renderTimeoutMs, signal, reason },
    (limited) => raceAbort(call("render", { ...tree, settings, ...keys }), limited),
  );
  const owned = resources.move();
  const common = {
    commit,
    subject,
    redact: (text: string) => raceAbort(call("redact", text), signal),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
  if (result.format === "chart")
    return {
      ...result,
      ...common,
      downloadCharts: lazy(() => downloadCharts(result.remoteCharts, { signal })),
      readOutput: ({ manifest, hooks }) =>
        raceAbort(call("readOutput", { manifest, hooks }), signal),
    };
  if (result.format !== "compose") return { ...result, ...common };
  return {
    ...result,
    ...common,
    prepare(context, request) {
      caller = context;
      return raceAbort(call("prepare", request), context.signal);
    },
  };
}

async function startRenderer(resources: AsyncDisposableStack, getCaller: () => Caller) {
  const { startRenderThread } = await import("./render-thread.ts");
  const thread = resources.use(startRenderThread());
  const closed = new AbortController();
  const close = (cause: string) =>
    closed.abort(new RenderError("unavailable", `Rendering stopped: ${cause}`));
  thread
    .on("error", (error) => close(messageOf(error)))
    .on("exit", () => close("its thread has exited."));
  const methods: DaemonMethods = {
    call(route, request) {
      const { client, signal } = getCaller();
      return Reflect.apply(client.call, client, [route, { ...request, signal }]);
    },
    upload: (blob, body) => getCaller().client.upload(blob, body, { signal: getCaller().signal }),
    note: (text) => getCaller().note(text),
  };
  const call = connectThreads<RendererMethods>(thread, methods, closed.signal);
  resources.defer(() =>
    raceAbort(call("cancel"), timeoutSignal(cancelTimeoutMs)).catch(() => undefined),
  );
  return call;
}
