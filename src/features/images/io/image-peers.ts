// The peer RPC through which nodes find, transfer, list and prune each other's images.

import { z } from "zod";
import { imageCopySchema, imageTransferSchema } from "../../../api/contract/storage/images.ts";
import type { Abortable } from "../../../lib/async.ts";
import { CodedError, messageOf, type NodeId } from "../../../lib/index.ts";
import { imageManifestSchema } from "../../../model/spec/image-manifest.ts";
import { parseImageFingerprint } from "../../../model/spec/index.ts";
import { isDownStatus } from "../../../model/state/observations.ts";
import type { NodeContext } from "../../../node/context.ts";
import {
  describeRpcFailure,
  fanOut,
  NetworkError,
  NotServedError,
  serveUnary,
  type UnaryClient,
  unaryClient,
  unaryProtocol,
} from "../../../transport/index.ts";

/**
 * An RPC may take 30 s, but a transfer takes longer. After this time the caller is asked to poll
 * again.
 */
const longPollMs = 20_000;
const maxConcurrentRequests = 16;
/** A node that has just died must not delay a deploy. */
const searchTimeoutMs = 3_000;
/**
 * Applies to images that no registry has, until one node responds: transfers may saturate its link.
 */
const longSearchTimeoutMs = 20_000;

const variantsSchema = z.record(z.string(), z.string()).optional();

const copySchema = z.object({
  fingerprint: z.string().regex(/^[a-f0-9]{64}$/),
  platform: z.string(),
  createdAtMs: z.number(),
  user: z.string().optional(),
  /** Empty if the image certainly did not come from a registry. */
  digests: z.array(z.string()).readonly(),
  /** The images that were pushed with it as one build, by platform. */
  variants: variantsSchema,
});

/** The response schema of each kind of request. */
const responseSchemas = {
  find: copySchema.nullable(),
  keep: z.boolean(),
  pack: imageManifestSchema,
  /** Fetches an image, and returns the number of bytes transferred. */
  take: z.number(),
  /** Ends the backoff of an image whose pulls fail. */
  retry: z.null(),
  /** What clients have told the node about an image's build. */
  build: z.object({ ageMs: z.number() }).nullable(),
  list: z.array(imageCopySchema),
  transfers: z.array(imageTransferSchema),
  unused: z.array(imageCopySchema),
  prune: z.array(imageCopySchema),
};

const requestSchema = z.object({
  kind: z.object(responseSchemas).keyof(),
  image: z.string().max(1_024).optional(),
  /** For `take`. */
  variants: variantsSchema,
});
const replySchema = z.object({ isDone: z.boolean(), answer: z.unknown().optional() });

/** A long poll: the caller repeats its request until the response says `isDone`. */
export const imagesProtocol = unaryProtocol({
  id: "/skein/images/1",
  request: requestSchema,
  response: replySchema,
  handlerTimeoutMs: longPollMs,
});

type Kind = keyof typeof responseSchemas;
type ImageResponse<K extends Kind> = z.infer<(typeof responseSchemas)[K]>;
type Variants = { readonly variants?: z.infer<typeof variantsSchema> };
type ImageRequest<K extends Kind> = Variants & { readonly kind: K; readonly image?: string };
type RequestHandlers = {
  readonly [K in Kind]: (image: string, options: Abortable & Variants) => Promise<ImageResponse<K>>;
};

export type ImagePeer = { readonly id: NodeId; readonly name: string; readonly platform: string };
export type ImageHolder = z.infer<typeof copySchema> & { readonly node: ImagePeer };

type Options = Pick<NodeContext, "state" | "observations" | "network" | "clock">;

/** Sends image requests to the nodes that have a container engine, including this one. */
export class ImagePeers {
  readonly #options: Options;
  #call: UnaryClient<ImageRequest<Kind>, z.infer<typeof replySchema>>;

  constructor(options: Options) {
    this.#options = options;
    this.#call = unaryClient(options, imagesProtocol);
  }

  serve(handlers: RequestHandlers): void {
    const { network } = this.#options;
    this.#call = serveUnary(this.#options, imagesProtocol, async (request, context) => {
      const { kind, image = "", variants } = request;
      const { from, signal } = context;
      try {
        return { isDone: true, answer: await handlers[kind](image, { signal, variants }) };
      } catch (error) {
        if (from !== network.self && signal.aborted) return { isDone: false };
        throw error;
      }
    });
  }

  /** Returns the nodes with a container engine that have not failed or left, sorted by name. */
  nodes(): readonly ImagePeer[] {
    const { reports } = this.#options.observations.get();
    const found = [...this.#options.state.get().nodes.values()].flatMap(({ id, name }) => {
      const report = reports.get(id);
      if (this.#isDown(id) || report?.runtime !== "docker") return [];
      return [{ id, name, platform: `${report.platform.os}/${report.platform.arch}` }];
    });
    return found.sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** Returns the names of the nodes that are skipped because they are down. */
  downNodes(): readonly string[] {
    const nodes = [...this.#options.state.get().nodes.values()];
    return nodes.flatMap(({ id, name }) => (this.#isDown(id) ? name : [])).sort();
  }

  #isDown(id: NodeId): boolean {
    const status = this.#options.observations.get().members.get(id)?.status;
    return isDownStatus(status);
  }

  async request<K extends Kind>(
    { id, name }: ImagePeer,
    request: ImageRequest<K>,
    options: Abortable,
  ): Promise<ImageResponse<K>> {
    try {
      for (;;) {
        const { isDone, answer: response } = await this.#call(id, request, {
          signal: options.signal,
        });
        if (isDone) return responseSchemas[request.kind].parse(response) as ImageResponse<K>;
      }
    } catch (cause) {
      const message = describeRpcFailure(cause, name);
      if (cause instanceof NotServedError) throw new CodedError("conflict", message, { cause });
      if (!(cause instanceof NetworkError) || cause.code === "refused") throw cause;
      throw new CodedError("unreachable", message, { cause });
    }
  }

  /**
   * Runs `work` for each node with bounded concurrency, and reports failures and timeouts by node.
   */
  async fanOut<Result>(
    nodes: readonly ImagePeer[],
    work: (node: ImagePeer, options: Abortable) => Promise<Result>,
    { signal, timeoutMs }: Abortable & { readonly timeoutMs: number },
  ): Promise<{
    readonly results: Result[];
    readonly failures: { node: string; message: string }[];
  }> {
    const { results, failures } = await fanOut(nodes, work, {
      clock: this.#options.clock,
      signal,
      timeoutMs,
      concurrency: maxConcurrentRequests,
    });
    return {
      results: [...results.values()],
      failures: [...failures].map(([{ name }, error]) => ({
        node: name,
        message: messageOf(error),
      })),
    };
  }

  /**
   * Finds the other nodes that have an image, newest copy first, and the errors of those that
   * failed.
   */
  async holders(
    image: string,
    options: Abortable,
  ): Promise<{ readonly holders: readonly ImageHolder[]; readonly errorText: string }> {
    const others = this.nodes().filter(({ id }) => id !== this.#options.network.self);
    const stopSearch = new AbortController();
    let timer: NodeJS.Timeout | undefined;
    const find = async (node: ImagePeer, limited: Abortable) => {
      const copy = await this.request(node, { kind: "find", image }, limited);
      if (copy === null) return [];
      timer ??= setTimeout(() => stopSearch.abort(), searchTimeoutMs);
      return [{ ...copy, node }];
    };
    const { results, failures } = await this.fanOut(others, find, {
      signal: AbortSignal.any([options.signal, stopSearch.signal]),
      timeoutMs: parseImageFingerprint(image) === undefined ? searchTimeoutMs : longSearchTimeoutMs,
    });
    clearTimeout(timer);
    options.signal.throwIfAborted();
    return {
      holders: results.flat().sort((a, b) => b.createdAtMs - a.createdAtMs),
      errorText: failures
        .slice(0, 3)
        .map(({ message }) => ` ${message}`)
        .join(""),
    };
  }
}
