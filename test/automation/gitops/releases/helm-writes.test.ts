import { gzipSync } from "node:zlib";
import t, { type Test } from "tap";
import { ApiError } from "../../../../src/api/contract/problem.ts";
import { HelmWrites } from "../../../../src/automation/gitops/releases/io/helm-writes.ts";
import type { Upgrade } from "../../../../src/automation/gitops/releases/plan-release.ts";
import {
  historyOf,
  revisionLabels,
  secretNameOf,
} from "../../../../src/automation/gitops/releases/revisions.ts";
import { assert } from "../../../../src/lib/index.ts";
import type { Document } from "../../../features/kubernetes/harness.ts";
import { claimSpec, config, core, job, withMetadata } from "../sync/manifests.ts";
import { type Chart, release, startScriptedRelease } from "./scripted-release.ts";

const asHook = (object: Document) =>
  withMetadata(object, { annotations: { "helm.sh/hook": "pre-install" } });
const claim = core("PersistentVolumeClaim", "data", { spec: claimSpec });
const migration = asHook(job());

function revision(number: number, content: object = release): Document {
  const name = secretNameOf({ namespace: "default", release: "app", number });
  const labels = { owner: "helm", name: "app", version: `${number}`, status: "pending-install" };
  const packed = gzipSync(JSON.stringify(content)).toString("base64");
  return withMetadata(core("Secret", name, { data: { release: btoa(packed) } }), { labels });
}

/** Applying the chart's objects always fails. */
async function setUp(t: Test, chart?: Chart) {
  const { kube, sync, warnings } = await startScriptedRelease(t, chart);
  const applies = { count: 0 };
  const apply = async () => {
    applies.count += 1;
    throw new ApiError("forbidden", "over quota");
  };
  /** Starts an installation, for which the test sends Helm's requests. */
  const startHelm = async (plan: Partial<Upgrade> = {}) => {
    const writes = new HelmWrites(
      sync,
      { kind: "upgrade", number: 1, resumes: false, ...plan },
      apply,
    );
    const url = await kube.startOtherNode({}, writes.handle);
    const send = (method: string, object: Document, options = {}) =>
      kube.request(method, `${url}${kube.pathOf(object)}`, options);
    const create = (body: Document) => send("POST", { kind: body.kind }, { body });
    return { writes, send, create };
  };
  const retryHelm = ({ resumes }: Pick<Upgrade, "resumes">) => {
    const [replaces] = historyOf(kube.cluster.state, sync.name);
    assert(replaces, "an earlier attempt has stored a revision");
    return startHelm({ replaces, resumes });
  };
  const uidsOf = async (kind: string) =>
    (await kube.list(kind)).map(({ metadata }) => metadata.uid);
  return { kube, sync, warnings, applies, startHelm, retryHelm, uidsOf };
}

t.test("a revision that is unplanned, foreign or unreadable is not stored", async (t) => {
  const { startHelm, uidsOf } = await setUp(t);
  const cases = [
    [revision(2), "conflict", /Another Helm has just changed/],
    [revision(1, { ...release, namespace: "blog" }), "conflict", /names the namespace blog/],
    [revision(1, {}), "invalid", /no readable Helm release/],
  ] as const;
  for (const [secret, code, message] of cases) {
    const helm = await startHelm();
    t.has(await helm.create(secret), { status: 400 });
    t.match(helm.writes.failure, { code, message });
    t.strictSame(await uidsOf("Secret"), []);
  }
});

t.test("only the revision of this sync is signed", async (t) => {
  const { kube, startHelm } = await setUp(t);
  await kube.apply(revision(1));
  const helm = await startHelm({ number: 2 });
  await helm.create(revision(2));
  const update = async (body: Document) =>
    (await helm.send("PUT", body, { body })).body.metadata.labels[revisionLabels.signature];
  t.equal(await update(revision(1)), undefined);
  t.equal(await update(revision(2)), "signed");
});

t.test("a failed apply keeps its error, is not repeated, and lets no object through", async (t) => {
  const objects = [config("a"), config("b")];
  const { startHelm, applies, uidsOf } = await setUp(t, { objects });
  const before = await uidsOf("ConfigMap");
  const helm = await startHelm();
  await helm.create(revision(1));
  for (const object of objects) t.has(await helm.create(object), { status: 400 });
  t.has(helm.writes.failure, { code: "forbidden", message: "over quota" });
  t.equal(applies.count, 1);
  t.strictSame(await uidsOf("ConfigMap"), before);
});

t.test("a patch, an update and the deletion of a collection are refused", async (t) => {
  const body = config("a", "2");
  const { kube, startHelm } = await setUp(t, { objects: [body] });
  const stored = await kube.apply(config("a"));
  const helm = await startHelm();
  await helm.create(revision(1));
  const contentType = "application/merge-patch+json";
  t.has(await helm.send("PATCH", body, { body, contentType }), { status: 403 });
  t.has(await helm.send("PUT", body, { body }), { status: 403 });
  t.has(await helm.send("DELETE", { kind: "ConfigMap" }), { status: 403 });
  t.strictSame(await kube.get("ConfigMap", "a"), stored);
});

t.test("Helm deletes only hooks, and none that holds data", async (t) => {
  const hooks = [claim, config("hook")].map(asHook);
  const absent = asHook(config("absent"));
  const { kube, startHelm, warnings } = await setUp(t, { hooks: [...hooks, absent] });
  await kube.apply(...hooks, config("dropped"));
  const helm = await startHelm();
  await helm.create(revision(1));
  for (const object of [...hooks, absent, config("dropped")])
    t.has(await helm.send("DELETE", object), { status: 200 });
  await t.rejects(kube.get("ConfigMap", "hook"), /404/);
  await t.resolves(kube.get("ConfigMap", "dropped"));
  t.equal((await kube.get(claim.kind, "data")).metadata.deletionTimestamp, undefined);
  t.match(warnings.join(), /Claim\/data is kept.*ConfigMap\/dropped is no longer in the release/);
});

t.test("a resumed attempt repeats no Job, and any other attempt does", async (t) => {
  const { startHelm, retryHelm, uidsOf } = await setUp(t, { hooks: [migration] });
  const runHook = async (helm: Awaited<ReturnType<typeof startHelm>>) => {
    await helm.create(revision(1));
    await helm.send("DELETE", migration);
    await helm.create(migration);
    await helm.send("DELETE", migration);
    t.equal(helm.writes.failure, undefined);
    const uids = await uidsOf("Job");
    t.equal(uids.length, 1, "the Job is kept until Helm ends");
    return uids;
  };
  const first = await runHook(await startHelm());
  t.strictSame(await runHook(await retryHelm({ resumes: true })), first);
  const last = await retryHelm({ resumes: false });
  t.strictNotSame(await runHook(last), first);
  await last.writes.deleteFinishedJobs();
  t.strictSame(await uidsOf("Job"), []);
});

t.test("a Job from before the interrupted attempt does not count as run", async (t) => {
  const { kube, retryHelm } = await setUp(t, { hooks: [migration] });
  const earlier = await kube.apply(migration);
  kube.run(2_000);
  await kube.apply(revision(1));
  const helm = await retryHelm({ resumes: true });
  await helm.create(revision(1));
  const created = await helm.create(migration);
  t.equal(created.status, 201);
  t.not(created.body.metadata.uid, earlier.metadata.uid);
});

t.test("a hook fails if its earlier Job cannot be deleted", async (t) => {
  const { kube, sync, startHelm } = await setUp(t, { hooks: [migration] });
  await kube.apply(migration);
  const helm = await startHelm();
  await helm.create(revision(1));
  sync.api.delete = () => Promise.reject(new ApiError("no_quorum", "There is no quorum."));
  t.has(await helm.create(migration), { status: 400 });
  t.has(helm.writes.failure, { code: "no_quorum" });
});
