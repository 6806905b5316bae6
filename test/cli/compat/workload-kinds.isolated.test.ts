import { once } from "node:events";
import { createServer } from "node:http";
import t from "tap";
import { parseAndRun } from "../../../src/cli/parse.ts";
import { makeProgram } from "../../../src/cli/program.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { serviceSpec } from "../../builders.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { serviceView } from "../views.ts";

const owned = (kind: string, name: string) => ({ owner: { kind, name, uid: name } });
const specs: Record<string, Partial<ServiceSpec>> = {
  web: {},
  agent: { mode: { kind: "global" } },
  migrate: { mode: { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 } },
  api: owned("Deployment", "api"),
  nightly: owned("CronJob", "nightly"),
  db: owned("StatefulSet", "db"),
  "db-job": owned("Job", "db"),
};
const services = Object.entries(specs).map(([name, spec]) =>
  serviceView({ name, spec: serviceSpec({ name, ...spec }) }),
);

// Lists the services, and records and fails each change.
const changes: string[] = [];
const daemon = createServer(({ method, url = "" }, response) => {
  if (method !== "GET") changes.push(url);
  const isListed = !/namespace=(?!shop)/.test(url);
  response.writeHead(method === "GET" ? 200 : 400).end(JSON.stringify(isListed ? services : []));
});
process.env["SKEIN_HOST"] = `${shortDirectory(t)}/skein.sock`;
await once(daemon.listen(process.env["SKEIN_HOST"]), "listening");
t.teardown(() => void daemon.close());

async function run(line: string) {
  const error = await parseAndRun(makeProgram("0"), line.split(" ")).catch(String);
  return {
    error,
    changed: changes.splice(0).map((url) => /services\/(?:shop\/)?([\w-]+)/.exec(url)?.[1]),
  };
}

t.test("a command refuses to change a workload of another kind, and names that kind", async (t) => {
  for (const [line, message] of Object.entries({
    "delete job web": "shop/web is a Compose service that counts as a Deployment, not a Job",
    "kubectl -n shop delete jobs.batch/api": "shop/api is a Deployment, not a Job",
    "delete job migrate api": "Deployment, not a Job",
    "delete job nightly": "CronJob, not a Job",
    "delete cj migrate": "Job, not a CronJob",
    "delete deploy agent": "DaemonSet, not a Deployment",
    "delete rs api": "Deployment, not a ReplicaSet",
    "scale sts api --replicas=0": "Deployment, not a StatefulSet",
    "scale --replicas 0 deploy/db": "StatefulSet, not a Deployment",
    "rollout restart ds/api": "not a DaemonSet",
    "rollout undo ds api": "not a DaemonSet",
    "rollout pause ds api": "not a DaemonSet",
    "rollout pause job/api": "not a Job",
    "rollout resume ds/api": "not a DaemonSet",
    "create job --from=job/nightly": "CronJob, not a Job",
    "cp package.json job/api:/a": "not a Job",
  })) {
    const { error, changed } = await run(line);
    t.match(error, message, line);
    t.strictSame(changed, []);
  }
});

t.test("a command changes the workload of the given kind and name", async (t) => {
  for (const [line, service] of Object.entries({
    "delete deploy web": "web",
    "delete deployment.apps/api": "api",
    "delete job migrate": "migrate",
    "delete cronjob nightly": "nightly",
    "delete job db": "db-job",
    "scale sts web --replicas=1": "web",
    "scale db --replicas=1": "db",
    "rollout restart ds/agent": "agent",
    "rollout restart agent": "agent",
    "rollout pause svc/web": "web",
  }))
    t.strictSame((await run(line)).changed, [service], line);
});
