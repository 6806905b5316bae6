import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import t from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import { bindHandlers } from "../../../src/api/server/handler.ts";
import { startApiServer } from "../../../src/api/server/io/server.ts";
import { silentLogger as logger } from "../../../src/lib/index.ts";
import { blobHandlers } from "../../../src/node/blob-handlers.ts";
import { describeBlob, threeMembers } from "../../transport/blobs/members.ts";

await t.test("blobs larger than the request limit can be uploaded and downloaded", async (t) => {
  const { a, b, root, signal } = await threeMembers(t);
  const socketPath = join(root, "api.sock");
  const handlers = bindHandlers(blobHandlers, a.content);
  await using _server = await startApiServer({ handlers, content: a.content, socketPath, logger });
  const client = createApiClient(socketTransport(socketPath));
  const large = Buffer.alloc(9 * 2 ** 20, "abc");
  for (const bytes of [large, Buffer.alloc(0)]) {
    const blob = describeBlob(bytes);
    const missing = () =>
      client.call("missingContent", { body: { digests: [blob.digest] }, signal });
    t.same(await missing(), [blob.digest]);
    await client.upload(blob, [bytes], { signal });
    t.same(await missing(), []);
    t.ok(bytes.equals(await buffer(client.download(blob, { signal }))));
  }
  const remote = await b.content.put([Buffer.from("far")], { signal });
  t.equal(String(await buffer(client.download(remote, { signal }))), "far");

  const other = describeBlob(Buffer.from("other"));
  await t.rejects(buffer(client.download(other, { signal })), { code: "not_found" });
  await t.rejects(client.upload(other, [large], { signal }), { code: "invalid" });
  await t.rejects(
    client.upload({ ...other, size: 2 ** 52 }, [large, large], { signal }),
    /iB free/,
  );
  function* failing() {
    yield Buffer.from("ot");
    throw new Error("the file is gone");
  }
  await t.rejects(client.upload(other, failing(), { signal }), { message: /^the file is gone/ });
  t.notOk(a.content.has(other.digest));
});
