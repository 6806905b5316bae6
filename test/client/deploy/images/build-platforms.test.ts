import t from "tap";
import type { NodeView } from "../../../../src/api/contract/index.ts";
import { listBuildPlatforms } from "../../../../src/client/deploy/images/build-platforms.ts";
import { nodeDetail } from "../../../cli/views.ts";
import { parseValid } from "../../../compose/parse.ts";

const amd = (name: string, more: Partial<NodeView> = {}) =>
  nodeDetail({
    name,
    status: "ready",
    eligibility: "active",
    platform: "linux/amd64",
    runtime: "docker 29.0.0",
    ...more,
  });
const arm = (name: string, more: Partial<NodeView> = {}) =>
  amd(name, { platform: "linux/arm64", ...more });

/** Returns the platforms of the first build. */
function platformsOf(services: string, nodes: readonly NodeView[]) {
  const manifest = parseValid(`{name: shop, services: {${services}}}`);
  const [build] = manifest.builds ?? [];
  return build && listBuildPlatforms(build, manifest, nodes);
}

t.test("a build targets the platforms of the nodes, the most common first", async (t) => {
  const web = "web: {build: .}";
  t.strictSame(platformsOf(web, [arm("a")]), ["linux/arm64"]);
  t.strictSame(platformsOf(web, [amd("a"), arm("b"), arm("c")]), ["linux/arm64", "linux/amd64"]);
  t.strictSame(
    platformsOf(web, [amd("a", { eligibility: "drain" }), arm("b")]),
    ["linux/arm64", "linux/amd64"],
    "a drained node comes last",
  );
  t.strictSame(
    platformsOf(web, [amd("a", { runtime: "process 1" }), amd("b", { platform: "" }), arm("c")]),
    ["linux/arm64"],
    "nodes without an engine or a report do not count",
  );
  t.strictSame(platformsOf(web, []), [], "without a cluster, the engine decides");
});

t.test("only the nodes that may run a build count", async (t) => {
  const nodes = [amd("a"), amd("b"), arm("c")];
  t.strictSame(platformsOf("web: {build: ., x-machines: [c]}", nodes), ["linux/arm64"]);
  t.strictSame(
    platformsOf("a: {build: ., image: app}, b: {image: app, x-machines: [c]}", nodes),
    ["linux/arm64"],
    "an image suits every service that shares it",
  );
  const derived = "build: {additional_contexts: [base=service:base]}, x-machines: [c]";
  t.strictSame(
    platformsOf(`base: {build: .}, web: {${derived}}`, nodes),
    ["linux/arm64"],
    "a base image follows the images that are built on it",
  );
});

t.test("of the platforms in the file, those that a node has are chosen", async (t) => {
  const both = "web: {build: {platforms: [linux/amd64, linux/arm64/v8]}}";
  t.strictSame(platformsOf(both, [arm("a")]), ["linux/arm64/v8"]);
  t.strictSame(platformsOf("web: {build: ., platform: linux/amd64}", [arm("a")]), ["linux/amd64"]);
});
