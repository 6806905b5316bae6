import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import t from "tap";
import { RegistryAccess } from "../../../src/features/images/io/registry-access.ts";
import { Cell, nodeId } from "../../../src/lib/index.ts";
import { listPlatforms } from "../../../src/model/spec/images/oci-platform.ts";
import { clusterOf } from "../../builders.ts";
import { makeAuthority } from "../../proxy/fixtures/certificates.ts";

const digest = `sha256:${"1".repeat(64)}`;
const options = { namespace: "shop", signal: new AbortController().signal };

/** An engine that names `platforms` for every image, and counts its lookups. */
function accessWith(platforms: readonly string[], { isInsecure = true } = {}) {
  const engine = { lookups: 0 };
  const access = new RegistryAccess({
    self: nodeId("n1"),
    state: new Cell(clusterOf("n1")),
    open: () => Promise.reject(new Error("no login is stored")),
    runtime: {
      ensureImage: async () => undefined,
      isInsecureRegistry: async () => isInsecure,
      pinImage: async (image, { onServed }) => {
        engine.lookups += 1;
        const pinned = `${image.split("@")[0]}@${digest}`;
        onServed?.(pinned, platforms);
        return pinned;
      },
    },
  });
  return { access, engine };
}

t.test("the lookup of a tag also answers for the platforms of its digest", async (t) => {
  const { access, engine } = accessWith(["linux/arm64"]);
  const pinned = (await access.pin("a.test/web:1", options)) ?? "";
  t.strictSame(await access.listPlatforms(pinned, options), ["linux/arm64"]);
  t.equal(engine.lookups, 1);
});

t.test("if the engine names no platform, the image's configuration is read once", async (t) => {
  const documents: Record<string, object> = {
    [`/v2/team/web/manifests/${digest}`]: { config: { digest } },
    [`/v2/team/web/blobs/${digest}`]: { os: "linux", architecture: "arm64" },
  };
  let served = 0;
  await using server = createServer(({ url = "", headers }, response) => {
    if (headers.authorization !== `Basic ${btoa("ci:hush")}`) return response.writeHead(401).end();
    served += 1;
    return response.setHeader("connection", "close").end(JSON.stringify(documents[url]));
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const image = `127.0.0.1:${(server.address() as AddressInfo).port}/team/web:1@${digest}`;
  const withLogin = { ...options, logins: [{ username: "ci", password: "hush" }] };
  await t.rejects(
    accessWith([], { isInsecure: false }).access.listPlatforms(image, withLogin),
    /failed \(connection\)/,
    "plain HTTP is used only where the engine uses it",
  );
  const { access } = accessWith([]);
  t.strictSame(await access.listPlatforms(image, withLogin), ["linux/arm64"]);
  t.strictSame(await access.listPlatforms(image, withLogin), ["linux/arm64"]);
  t.equal(served, 2);
});

t.test("a certificate is not verified only where the engine does not verify it", async (t) => {
  const index = { manifests: [{ digest, platform: { os: "linux", architecture: "arm64" } }] };
  const keys = await (await makeAuthority()).issue(nodeId("n1"));
  await using server = createTlsServer(keys, (_, response) =>
    response.setHeader("connection", "close").end(JSON.stringify(index)),
  ).listen(0, "127.0.0.1");
  await once(server, "listening");
  const image = `127.0.0.1:${(server.address() as AddressInfo).port}/web:1@${digest}`;
  const list = (isInsecure: boolean) =>
    accessWith([], { isInsecure }).access.listPlatforms(image, options);
  await t.rejects(list(false), /failed \(connection\)/);
  t.strictSame(await list(true), ["linux/arm64"]);
});

/** A registry on loopback whose responses `respond` writes. */
async function serveRegistry(respond: RequestListener) {
  const server = createServer(respond).listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  return { server, port, image: `127.0.0.1:${port}/web:1@${digest}` };
}

t.test("an insecure registry cannot send the daemon to another host without TLS", async (t) => {
  const hosts: unknown[] = [];
  const { server, port, image } = await serveRegistry(({ headers }, response) => {
    hosts.push(headers.host);
    response.writeHead(307, { location: `http://localhost:${port}/`, connection: "close" }).end();
  });
  await using _server = server;
  await t.rejects(accessWith([]).access.listPlatforms(image, options), /does not use HTTPS/);
  t.strictSame(hosts, [`127.0.0.1:${port}`]);
});

t.test(
  "the blobs are those of the node's platform, and are checked behind redirects",
  async (t) => {
    const [amd64, arm64, config = "", layer = ""] = [..."2345"].map(
      (c) => `sha256:${c.repeat(64)}`,
    );
    const manifests = [
      { digest: amd64, platform: { os: "linux", architecture: "amd64" } },
      { digest: arm64, platform: { os: "linux", architecture: "arm64" } },
    ];
    const documents: Record<string, object> = {
      [`/v2/web/manifests/${digest}`]: { manifests },
      [`/v2/web/manifests/${arm64}`]: { config: { digest: config }, layers: [{ digest: layer }] },
      [`/cdn/v2/web/blobs/${config}`]: {},
    };
    const { server, image } = await serveRegistry(({ url = "" }, response) => {
      response.setHeader("connection", "close");
      if (url.startsWith("/v2/web/blobs/"))
        response.writeHead(307, { location: `/cdn${url}` }).end();
      else response.writeHead(url in documents ? 200 : 503).end(JSON.stringify(documents[url]));
    });
    await using _server = server;
    const source = await accessWith([]).access.openLayers(image, options);
    t.strictSame(await source.listBlobs("linux/aarch64"), [config, layer]);
    t.equal(await source.servesBlob(config, () => undefined), true);
    t.equal(await source.servesBlob(layer, () => undefined), false);
  },
);

t.test("a blob whose download stalls or breaks off is not served", async (t) => {
  const [stalled = "", broken = ""] = [..."23"].map((c) => `sha256:${c.repeat(64)}`);
  const { server, image } = await serveRegistry(({ url = "" }, response) => {
    response.writeHead(200, { "content-length": 1_000 });
    response.write("the first part", () => {
      if (url.endsWith(broken)) response.destroy();
    });
  });
  await using _server = server;
  const stall = new AbortController();
  const source = await accessWith([]).access.openLayers(image, { signal: stall.signal });
  t.equal(await source.servesBlob(broken, () => undefined), false);
  t.equal(await source.servesBlob(stalled, () => stall.abort()), false);
});

t.test("attestations are no platform, and an entry without one lifts the limit", async (t) => {
  const arm = { os: "linux", architecture: "arm64" };
  const attestation = { os: "unknown", architecture: "unknown" };
  t.strictSame(listPlatforms([arm, attestation, arm]), ["linux/arm64"]);
  t.strictSame(listPlatforms([arm, {}]), []);
});
