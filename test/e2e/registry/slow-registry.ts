import { hash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";

const media = "application/vnd.docker";

/** A loopback registry whose only image, `slow`, has an 8 MiB layer that stalls halfway. */
export async function startSlowRegistry(): Promise<Disposable & { readonly host: string }> {
  const describe = (type: string, data: Buffer | string) => ({
    mediaType: `${media}.${type}`,
    size: data.length,
    digest: `sha256:${hash("sha256", data)}`,
  });
  // Random, so that no engine has the layer cached.
  const files = randomBytes(8 * 2 ** 20);
  const layer = describe("image.rootfs.diff.tar.gzip", files);
  const config = JSON.stringify({
    os: "linux",
    architecture: process.arch === "x64" ? "amd64" : process.arch,
    rootfs: { type: "layers", diff_ids: [layer.digest] },
  });
  const mediaType = `${media}.distribution.manifest.v2+json`;
  const manifest = JSON.stringify({
    schemaVersion: 2,
    mediaType,
    config: describe("container.image.v1+json", config),
    layers: [layer],
  });
  const server = createServer(({ url = "" }, response) => {
    if (url.endsWith(layer.digest)) {
      response
        .writeHead(200, { "content-length": layer.size })
        .write(files.subarray(layer.size / 2));
    } else if (url.startsWith("/v2/slow/manifests/")) {
      const { size, digest } = describe("", manifest);
      response
        .writeHead(200, {
          "content-type": mediaType,
          "content-length": size,
          "docker-content-digest": digest,
        })
        .end(manifest);
    } else if (url === "/v2/" || url.startsWith("/v2/slow/")) response.end(config);
    else {
      const errors = [{ code: "MANIFEST_UNKNOWN", message: "manifest unknown" }];
      response
        .writeHead(404, { "content-type": "application/json" })
        .end(JSON.stringify({ errors }));
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    host: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    [Symbol.dispose]: () => server.close().closeAllConnections(),
  };
}
