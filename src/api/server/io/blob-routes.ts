import { Readable } from "node:stream";
import type { FastifyInstance } from "fastify";
import { z } from "zod";
import { digestSchema } from "../../../lib/blob-ref.ts";
import type { ContentService } from "../../../transport/blobs/index.ts";
import { blobsPath } from "../../contract/http.ts";
import { rawEndpoints } from "../rbac/checks.ts";
import type { RequestSignalFactory } from "./exec-endpoint.ts";

const params = z.object({ digest: digestSchema });
const query = z.object({ size: z.coerce.number().int().nonnegative() });

/** Serves blob uploads and downloads as streams, so that their size does not affect memory. */
export function serveBlobRoutes(
  app: FastifyInstance,
  content: ContentService,
  requestSignal: RequestSignalFactory,
): void {
  const url = `${blobsPath}/:digest`;
  app.register((scope, _, done) => {
    scope.removeAllContentTypeParsers();
    scope.addContentTypeParser("*", async () => undefined);
    scope.put(url, { config: { access: rawEndpoints.putPiece } }, async (request, reply) => {
      const expected = { ...params.parse(request.params), ...query.parse(request.query) };
      const signal = requestSignal(request.raw, reply.raw);
      // Keep the socket open, so that an error reaches a client that is still sending.
      const bytes = request.raw.iterator({ destroyOnReturn: false });
      return await content.put(bytes, { expected, signal }).finally(() => request.raw.resume());
    });
    scope.get(url, { config: { access: rawEndpoints.getPiece } }, async (request, reply) => {
      const blob = { ...params.parse(request.params), ...query.parse(request.query) };
      const signal = requestSignal(request.raw, reply.raw);
      await content.fetch(blob, { signal });
      reply.type("application/octet-stream");
      return Readable.from(content.read(blob.digest), { objectMode: false, signal });
    });
    done();
  });
}
