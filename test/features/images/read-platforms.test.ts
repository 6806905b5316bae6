import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import t from "tap";
import { RegistryAccess } from "../../../src/features/images/io/registry-access.ts";
import { Cell, nodeId } from "../../../src/lib/index.ts";
import { listPlatforms } from "../../../src/model/spec/images/oci-platform.ts";
import { clusterOf } from "../../builders.ts";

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

t.test("attestations are no platform, and an entry without one lifts the limit", async (t) => {
  const arm = { os: "linux", architecture: "arm64" };
  const attestation = { os: "unknown", architecture: "unknown" };
  t.strictSame(listPlatforms([arm, attestation, arm]), ["linux/arm64"]);
  t.strictSame(listPlatforms([arm, {}]), []);
});
