// Copies images between real engines with different image stores, as two nodes do.

import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { engineUnavailable, type TestEngine } from "../../../scripts/engines/engines.ts";
import { DockerEngine } from "../../../src/agent/runtime/io/docker/docker-engine.ts";
import { DockerImageStore } from "../../../src/agent/runtime/io/docker/images/docker-image-store.ts";
import { DockerImages } from "../../../src/agent/runtime/io/docker/images/docker-images.ts";
import { pinDockerImage } from "../../../src/agent/runtime/io/docker/images/docker-pins.ts";
import { ImageLedger } from "../../../src/features/images/io/image-ledger.ts";
import { LocalImages } from "../../../src/features/images/io/local-images.ts";
import { silentLogger } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { pinByContent } from "../../../src/model/spec/index.ts";
import { notFull } from "../../tier.ts";
import { threeMembers } from "../../transport/blobs/members.ts";
import { until } from "../../until.ts";
import { shortDirectory } from "../directory.ts";
import { classicStore, TestHosts, testHostsUnavailable } from "../test-hosts.ts";

const registry = "127.0.0.1:5000";
/** Has the two settings that Podman's inspection omits. */
const dockerfile = `FROM skein-test/web:1
SHELL ["/bin/sh", "-ec"]
HEALTHCHECK CMD true
VOLUME /data
COPY large /
COPY page /`;
const megabyte = 2 ** 20;

async function transfersImages(t: Test, otherEngine: TestEngine): Promise<void> {
  await using hosts = await TestHosts.start(2, {
    engines: { 2: otherEngine },
    dockerSettings: { 1: classicStore },
  });
  const { a, b, root, signal } = await threeMembers(t);
  const options = { signal };
  // Each host serves the same registry on its loopback, where engines need no TLS.
  const settings = join(root, "registry.yaml");
  const storage = { filesystem: { rootdirectory: join(root, "registry") } };
  writeFileSync(settings, JSON.stringify({ version: "0.1", storage, http: { addr: registry } }));

  const open = async (number: number, { id, content }: typeof a) => {
    hosts.spawn(number, ["docker-registry", "serve", settings], { logFile: join(root, "log") });
    const probe = ["busybox", "wget", "-qO-", "-Y", "off", `http://${registry}/v2/`];
    await until("the registry responds", () => hosts.exec(number, probe).status === 0);
    const engine = await DockerEngine.open(hosts.engineSocket(number));
    t.teardown(() => engine[Symbol.dispose]());
    const store = new DockerImageStore(engine, () => undefined);
    const ledger = new ImageLedger(join(root, `${id}.json`), silentLogger);
    const docker = (...args: string[]) => {
      const { status, stdout, stderr } = hosts.exec(number, ["docker", ...args], {
        env: { DOCKER_BUILDKIT: "0" },
      });
      if (status !== 0) throw new Error(`docker ${args.join(" ")}: ${stderr}`);
      return stdout;
    };
    return {
      id,
      content,
      engine,
      docker,
      images: new LocalImages({ store, content, ledger, signal }),
    };
  };
  const [classic, other] = [await open(1, a), await open(2, b)];

  const context = shortDirectory(t);
  writeFileSync(join(context, "Dockerfile"), dockerfile);
  writeFileSync(join(context, "large"), randomBytes(2 * megabyte));
  const build = (page: string) => {
    writeFileSync(join(context, "page"), page);
    classic.docker("build", "-q", "-t", `${registry}/${page}`, context);
    return `${registry}/${page}`;
  };
  const transfer = async (tag: string, from: typeof other, to: typeof other) => {
    const image = pinByContent(tag, (await from.images.find(tag, options))?.fingerprint ?? "");
    const plan = await to.images.planLoad(await from.images.pack(image, options), options);
    for (const blob of plan.missing) await to.content.fetch(blob, { from: [from.id], signal });
    const { name } = await to.images.load(image, plan, options);
    for (const { digest } of plan.missing) await to.content.drop(digest);
    const bytes = plan.missing.reduce((sum, { size }) => sum + size, 0);
    return { name, bytes, page: to.docker("run", "--rm", "--network=none", name, "cat", "/page") };
  };

  const first = await transfer(build("first"), classic, other);
  t.equal(first.page, "first");
  t.ok(first.bytes > 2 * megabyte);
  const second = await transfer(build("second"), classic, other);
  t.equal(second.page, "second");
  t.ok(second.bytes < megabyte, "a second build transfers only the changed layer");

  const served = build("served");
  classic.docker("push", served);
  classic.docker("rmi", served);
  other.docker("pull", served);
  t.equal(
    (await transfer(served, other, classic)).page,
    "served",
    "a pulled image with layers from a received one is passed on",
  );

  t.notMatch(other.docker("images"), "skein-temporary");
  const declared = await new DockerImages(other.engine, systemClock).ensure(served, options);
  t.strictSame(declared, ["/data"], "and its volumes are known");

  const pin = (image: string) =>
    pinDockerImage(other.engine, image, { signal, onLookupFailure: (reason) => t.fail(reason) });
  t.match(await pin(served), /served@sha256:/);
  t.equal(await pin(first.name), undefined, "a digest that no registry serves is not pinned");
}

for (const [engine, deferred] of [
  ["docker-new", undefined],
  ["podman", notFull],
] as const) {
  const skip = deferred ?? testHostsUnavailable() ?? engineUnavailable(engine) ?? false;
  t.test(
    `images move between Docker's classic store and ${engine}`,
    { skip, timeout: 300_000 },
    (t) => transfersImages(t, engine),
  );
}
