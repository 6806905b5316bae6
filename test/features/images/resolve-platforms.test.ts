import t from "tap";
import { withPlatformImages } from "../../../src/features/images/resolve-platforms.ts";
import { proposeChange } from "../../../src/features/services/review/proposed-change.ts";
import { reviewPlatforms } from "../../../src/features/services/review/review-platforms.ts";
import type { ServiceSpec, TaskTemplate } from "../../../src/model/spec/index.ts";
import { type ClusterState, imagesOf, noObservations } from "../../../src/model/state/index.ts";
import { applyAll, clusterOf, serviceSpec, template } from "../../builders.ts";
import { matchWhole } from "../../match-whole.ts";
import { reportEntry } from "../../model/state/reports.ts";

const [amd, arm] = ["linux/amd64", "linux/arm64"];
const served = `web:1@sha256:${"1".repeat(64)}`;
const built = (id: string) => `web:1@content:${id.repeat(64)}`;
const variants = { [amd]: built("a"), [arm]: built("b") };
const web = (own: Partial<TaskTemplate>, more: Partial<ServiceSpec> = {}) =>
  serviceSpec({ template: template(own), ...more });
const empty = clusterOf("n1", "n2");
const deploy = (spec: ServiceSpec) =>
  applyAll([{ kind: "put_services", specs: [spec], nowMs: 0 }], empty);

type Situation = {
  readonly found?: Record<string, string>;
  readonly state?: ClusterState;
  readonly warn?: (notice: string) => void;
};

async function resolve(spec: ServiceSpec, { found, state = empty, warn }: Situation = {}) {
  const [resolved] = await withPlatformImages([spec], state, {
    findPlatformImages: async () => found,
    isDryRun: false,
    signal: new AbortController().signal,
    ...(warn && { warn }),
  });
  return resolved?.template;
}

t.test("platforms are recorded only if they limit placement", async (t) => {
  const spec = web({ image: served });
  const found = { [arm]: served };
  t.strictSame((await resolve(spec, { found }))?.platformImages, found);
  t.strictSame(await resolve(spec, { found: { ...found, [amd]: served } }), spec.template);
  t.strictSame(await resolve(spec), spec.template, "nor if they are unknown");
});

t.test("an unchanged image keeps its template, whatever a lookup would say", async (t) => {
  const spec = web({ image: served });
  const found = { [amd]: served };
  t.strictSame(await resolve(spec, { found, state: deploy(spec) }), spec.template);
  const old = web({ image: built("a") });
  const rebuilt = web({ image: built("a"), platformImages: { [amd]: built("a") } });
  t.strictSame(await resolve(rebuilt, { state: deploy(old) }), old.template, "also of a build");
  const limited = web({ image: served, platformImages: found });
  t.strictSame(await resolve(spec, { state: deploy(limited) }), limited.template);
  t.strictSame(
    await resolve({ ...spec, name: "job" }, { state: deploy(limited) }),
    limited.template,
    "another service of the image gets the same platforms",
  );
});

t.test("the platforms that another namespace has recorded are not taken over", async (t) => {
  const theirs = web({ image: served, platformImages: { [amd]: served } }, { namespace: "blog" });
  const own = web({ image: served });
  t.strictSame(await resolve(own, { state: deploy(theirs) }), own.template);
});

t.test("the variants of a build stay together", async (t) => {
  const both = web({ image: built("a"), platformImages: variants });
  t.strictSame(await resolve(both), both.template);
  t.strictSame([...imagesOf(both.template)], [built("a"), built("b")], "and all count as used");
  const onArmNode = web({ image: built("b") });
  t.strictSame(await resolve(onArmNode, { found: variants }), both.template);
  t.strictSame(await resolve(onArmNode, { state: deploy(both) }), both.template);
  t.strictSame(
    (
      await resolve(web({ image: built("b"), platformImages: { [arm]: built("b") } }), {
        state: deploy(both),
      })
    )?.platformImages,
    { [arm]: built("b") },
    "unless a later build has only one",
  );
});

t.test("variants of an earlier or a foreign image are dropped", async (t) => {
  const edited = web({ image: built("c"), platformImages: variants });
  t.equal((await resolve(edited))?.platformImages, undefined);
  const platformImages = { [amd]: served, [arm]: "other:1" };
  t.equal((await resolve(web({ image: served, platformImages })))?.platformImages, undefined);
});

t.test("a service that names its architecture may emulate its image, with a warning", async (t) => {
  const constraints = [{ key: "node.platform.arch", operator: "==" as const, value: "arm64" }];
  const spec = web({ image: served }, { placement: { constraints } });
  const warnings: string[] = [];
  const warn = (notice: string) => void warnings.push(notice);
  t.strictSame(await resolve(spec, { found: { [amd]: served }, warn }), spec.template);
  matchWhole(t, warnings, [/asks for linux\/arm64, but its image web:1 is for linux\/amd64/]);
});

function review(spec: ServiceSpec, architectures: readonly string[], state = empty) {
  const reports = new Map(
    architectures.map((arch, at) => reportEntry(`n${at + 1}`, { platform: { os: "linux", arch } })),
  );
  const facts = { state, observations: { ...noObservations, reports } };
  const command = { kind: "put_services", specs: [spec], nowMs: 0 } as const;
  return reviewPlatforms(proposeChange(facts, [command], { author: "", isDryRun: false }));
}

t.test("the review refuses a new image that fits none of the service's nodes", async (t) => {
  const forArm = { image: served, platformImages: { [arm]: served } };
  const refusal = { kind: "error", message: /is for linux\/arm64, but .* are linux\/amd64\./ };
  matchWhole(t, review(web(forArm), ["amd64", "amd64"]), [refusal]);
  t.strictSame(review(web(forArm), ["amd64", "arm64"]), []);
  t.strictSame(review(web(forArm), ["amd64"]), [], "a node without a report may fit");
  const constraints = [{ key: "node.hostname", operator: "==" as const, value: "n1" }];
  matchWhole(t, review(web(forArm, { placement: { constraints } }), ["amd64", "arm64"]), [refusal]);
  t.strictSame(
    review(web(forArm), ["amd64", "amd64"], deploy(web(forArm))),
    [],
    "a deployed image blocks no other change",
  );
  matchWhole(t, review(web(forArm, { mode: { kind: "global" } }), ["amd64", "arm64"]), [
    { kind: "warning", message: /does not run on n1 \(linux\/amd64\)/ },
  ]);
});
