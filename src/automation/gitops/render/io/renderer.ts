// The worker thread's side of rendering. All text that leaves the thread is redacted here.

import { createHmac } from "node:crypto";
import type { MessagePort } from "node:worker_threads";
import type { DeployContext } from "../../../../api/client/deploy-context.ts";
import type { BlobRef } from "../../../../lib/blob-ref.ts";
import { type Abortable, assert, messageOf } from "../../../../lib/index.ts";
import {
  type ChartText,
  type PrepareRequest,
  RenderError,
  type RenderedChart,
  type RenderedCompose,
  type RenderSettings,
} from "../rendered.ts";
import { type ClusterAgeKeys, digestKeyOf } from "./age-key.ts";
import { Checkout } from "./checkout.ts";
import type { TreeEntry } from "./git.ts";
import { renderPath } from "./render-path.ts";
import { Decryptor } from "./sops.ts";
import { connectThreads } from "./thread-calls.ts";

type RenderJob = ClusterAgeKeys & {
  readonly root: string;
  readonly entries: readonly TreeEntry[];
  readonly settings: RenderSettings;
};

/** What the daemon's thread serves while services are prepared. */
export type DaemonMethods = {
  call(route: string, request: object): Promise<unknown>;
  upload(blob: BlobRef, body: ReadableStream<Uint8Array>): Promise<void>;
  note(text: string): void;
};

export type RendererMethods = ReturnType<typeof createRenderer>;

const maxMessageLength = 4_000;

export function serveRenderer(port: MessagePort): void {
  const cancellation = new AbortController();
  const client = {
    call: (route: string, { signal: _own, ...request }: Abortable) => call("call", route, request),
    upload: (blob, body) => call("upload", blob, ReadableStream.from(body)),
  } as DeployContext["client"];
  const note = (text: string) => void call("note", text).catch(() => undefined);
  const renderer = createRenderer({ client, note }, cancellation);
  const call = connectThreads<DaemonMethods>(port, renderer, cancellation.signal);
}

function createRenderer(
  daemon: Pick<DeployContext, "client" | "note">,
  cancellation: AbortController,
) {
  const { signal } = cancellation;
  let redact = (text: string) => text;
  let compose: RenderedCompose | undefined;
  let readChart: RenderedChart["readOutput"] | undefined;
  let running: Promise<unknown> = Promise.resolve();

  function track<T>(work: Promise<T>): Promise<T> {
    running = work.catch(() => undefined);
    return work.catch((error: unknown) => {
      const { name, code, reason, details } = Object(error);
      throw Object.assign(new Error(redact(messageOf(error))), { name, code, reason, details });
    });
  }

  async function render({ root, entries, settings, ...keys }: RenderJob) {
    const { namespace } = settings;
    const checkout = new Checkout(root, entries);
    const decryptor = new Decryptor(checkout, { ...settings, ...keys });
    redact = (text) => decryptor.redact(text.replaceAll(`${root}/`, "").slice(0, maxMessageLength));
    const digestKey = Buffer.from(digestKeyOf(keys), "hex");
    const digest = (value: unknown) =>
      createHmac("sha256", digestKey)
        .update(JSON.stringify(["digest", namespace, value]))
        .digest("hex");
    const found = new Set<string>();
    const result = await renderPath({
      settings,
      checkout,
      decryptor,
      digest,
      signal,
      warn: (text) => found.add(text),
    });
    const { oldKeyFiles } = decryptor;
    for (const path of oldKeyFiles)
      found.add(
        `${path} is encrypted to a replaced age key. Encrypt it to the new one, which this prints: skein source key ${namespace}`,
      );
    const common = { warnings: [...found].map(redact), oldKeyFiles };
    if (result.format === "chart") {
      const { readOutput, ...chart } = result;
      readChart = readOutput;
      return { ...chart, ...common };
    }
    if (result.format !== "compose") return { ...result, ...common };
    compose = result;
    return { format: result.format, services: result.services, ...common };
  }

  return {
    render: (job: RenderJob) => track(render(job).catch(throwRenderError)),
    prepare(request: PrepareRequest) {
      assert(compose, "only a rendered Compose project is prepared");
      const note = (text: string) => daemon.note(redact(text));
      return track(compose.prepare({ client: daemon.client, note, signal }, request));
    },
    readOutput(text: ChartText) {
      assert(readChart, "only a chart has output of Helm");
      return track(readChart(text).catch(throwRenderError));
    },
    redact: (text: string) => redact(text),
    /** Resolves when the thread's programs have ended. */
    async cancel() {
      cancellation.abort();
      await running;
    },
  };
}

function throwRenderError(error: unknown): never {
  if (error instanceof RenderError) throw error;
  const isOfNode = error instanceof Error && "syscall" in error;
  throw new RenderError(isOfNode ? "unavailable" : "render_failed", messageOf(error));
}
