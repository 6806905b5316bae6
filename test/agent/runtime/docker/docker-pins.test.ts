import { once } from "node:events";
import { createServer } from "node:http";
import { join } from "node:path";
import t from "tap";
import { DockerEngine } from "../../../../src/agent/runtime/io/docker/docker-engine.ts";
import {
  pinDockerImage,
  pinToRepoDigest,
} from "../../../../src/agent/runtime/io/docker/images/docker-pins.ts";
import { shortDirectory } from "../../../e2e/directory.ts";
import { openFakeEngine } from "./fake-engine.ts";

const one = `sha256:${"1".repeat(64)}`;
const two = `sha256:${"2".repeat(64)}`;

t.test("an image is pinned to the digest of its own repository", async (t) => {
  const cases: readonly (readonly [
    image: string,
    digests: readonly string[],
    expected: string | undefined,
  ])[] = [
    ["nginx:1.27", [`nginx@${one}`], `nginx:1.27@${one}`],
    ["docker.io/library/nginx:1.27", [`nginx@${one}`], `docker.io/library/nginx:1.27@${one}`],
    ["nginx", [`nginx@${one}`], `nginx@${one}`],
    [
      "registry.example.com:5000/web:1",
      [`other/web@${two}`, `registry.example.com:5000/web@${one}`],
      `registry.example.com:5000/web:1@${one}`,
    ],
    ["web:1", [`example/web@${one}`], undefined],
    ["web:1", [], undefined],
    ["web:1", ["web@sha256:short", "web"], undefined],
  ];
  for (const [image, digests, expected] of cases) {
    t.equal(pinToRepoDigest(image, digests), expected, image);
  }
});

t.test("only images from a registry are pinned, in the containerd store too", async (t) => {
  const responses: Record<string, object> = {
    "/images/classic/json": { Id: two, RepoDigests: [`classic@${one}`] },
    "/images/built/json": { Id: one, RepoDigests: [`built@${one}`] },
    "/distribution/built/json": { Descriptor: { digest: two } },
    "/images/pulled/json": { Id: one, RepoDigests: [`pulled@${one}`] },
    [`/distribution/pulled@${one}/json`]: { Descriptor: { digest: one } },
  };
  const socket = join(shortDirectory(t), "engine.sock");
  await using server = createServer(({ url = "" }, response) => {
    const body = responses[url.replace(/\?.*/, "")];
    response.writeHead(body ? 200 : 404).end(JSON.stringify(body ?? {}));
  }).listen(socket);
  await once(server, "listening");
  using engine = await DockerEngine.open(socket);
  const pin = (image: string, isFresh = false) =>
    pinDockerImage(engine, image, { isFresh, signal: engine.closedSignal });
  t.equal(await pin("classic"), `classic@${one}`);
  t.equal(await pin("pulled"), `pulled@${one}`);
  t.equal(await pin("built"), undefined);
  t.equal(await pin("built", true), `built@${two}`);
});

t.test("without a registry, only an image that may have more platforms is reported", async (t) => {
  const message = "network is unreachable";
  for (const [kind, expected] of [
    ["index", [message]],
    ["manifest", []],
  ] as const) {
    const Descriptor = { mediaType: `application/vnd.oci.image.${kind}.v1+json` };
    const { engine, options } = await openFakeEngine(t, {
      "/images/web/json": [200, { Id: one, RepoDigests: [`web@${one}`], Descriptor }],
      [`/distribution/web@${one}/json`]: [500, { message }],
    });
    const reasons: string[] = [];
    const onLookupFailure = (reason: string) => reasons.push(reason);
    t.equal(await pinDockerImage(engine, "web", { ...options, onLookupFailure }), undefined);
    t.strictSame(reasons, expected, kind);
  }
});

t.test("a lookup that fails is told apart from an image that the registry lacks", async (t) => {
  for (const [status, message, isFailure] of [
    [429, "toomanyrequests: unauthenticated pull rate limit", true],
    [500, "dial tcp 127.0.0.1:1: connect: connection refused", true],
    [404, "manifest unknown", false],
    [403, "denied: requested access to the resource is denied", false],
  ] as const) {
    const { engine, options } = await openFakeEngine(t, {
      "/distribution/web/json": [status, { message }],
    });
    const reasons: string[] = [];
    await pinDockerImage(engine, "web", {
      ...options,
      onLookupFailure: (each) => reasons.push(each),
    });
    t.strictSame(reasons, isFailure ? [message] : []);
  }
});

t.test("of the digests that Podman lists, the one for all platforms is pinned", async (t) => {
  const repository = "docker.io/library/web";
  const { engine, options } = await openFakeEngine(t, {
    "/version": [
      200,
      { Version: "5", ApiVersion: "1.44", Components: [{ Name: "Podman Engine" }] },
    ],
    "/v1.44/images/web:1/json": [
      200,
      { Id: "a", RepoDigests: [`${repository}@${one}`, `${repository}@${two}`] },
    ],
    [`/v5.0.0/libpod/manifests/docker.io/web@${one}/json`]: [200, { manifests: null }],
    [`/v5.0.0/libpod/manifests/docker.io/web@${two}/json`]: [200, { manifests: [{}] }],
  });
  t.equal(await pinDockerImage(engine, "web:1", options), `web:1@${two}`);
});
