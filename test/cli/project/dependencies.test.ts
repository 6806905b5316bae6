import t from "tap";
import type { ServiceView } from "../../../src/api/contract/index.ts";
import { controlServices } from "../../../src/cli/commands/deploy/lifecycle.ts";
import { withoutUnmetDependencies } from "../../../src/cli/project/dependencies.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { serviceSpec } from "../../builders.ts";
import { quietSession, serviceView } from "../views.ts";

function spec(name: string, ...needs: readonly string[]): ServiceSpec {
  const dependsOn = needs.map(
    (service) => ({ service, condition: "started", isRequired: true, restart: false }) as const,
  );
  return { ...serviceSpec(), name, ...(needs.length > 0 && { dependsOn }) };
}

const running = (own: ServiceSpec) => serviceView({ name: own.name, spec: own, updated: 2 });
const stopped = (own: ServiceSpec) =>
  serviceView({ name: own.name, spec: { ...own, isStopped: true } });

t.test("--no-deps drops only the dependencies that the scheduler would wait for", async (t) => {
  const app = spec("app", "missing", "stopped", "failing", "running", "chosen");
  const deployed = [
    stopped(spec("stopped")),
    serviceView({ name: "failing", updated: 0 }),
    running(spec("running")),
  ];
  const notes: string[] = [];
  const note = (text: string) => void notes.push(text);
  const [changed] = withoutUnmetDependencies([app, spec("chosen")], deployed, note);
  t.strictSame(changed, spec("app", "running", "chosen"));
  t.strictSame(notes, [
    "notice: app does not wait for missing, which is not deployed\n",
    "notice: app does not wait for stopped, which is stopped\n",
    "notice: app does not wait for failing, which is not ready\n",
  ]);
});

/** Records the changes of a command, and its waits for the end of tasks. */
async function record(
  deployed: readonly ServiceView[],
  command: (session: Session) => Promise<void>,
): Promise<readonly string[]> {
  const steps: string[] = [];
  type Request = { params: { name: string }; query: { service: string }; body: { action: string } };
  const call = async (route: string, { params, query, body }: Request) => {
    if (route === "listServices") return deployed;
    if (route === "steerService") steps.push(`${body.action} ${params.name}`);
    if (route === "listTasks" && query.service) steps.push(`await ${query.service}`);
    return route === "steerService" ? { changes: [] } : [];
  };
  await command(quietSession({ call } as unknown as Session["client"]));
  return steps;
}

t.test("start first starts the stopped dependencies, also behind a running one", async (t) => {
  const deployed = [
    stopped(spec("app", "api")),
    running(spec("api", "db")),
    stopped(spec("db")),
    stopped(spec("unrelated")),
  ];
  const steps = await record(deployed, (session) =>
    controlServices(session, "start", ["app"], { detach: true }),
  );
  t.strictSame(steps, ["start db", "start app"]);
});

t.test("stop submits dependents first, and leaves the waiting to the nodes", async (t) => {
  const deployed = [running(spec("db")), running(spec("web", "db"))];
  const steps = await record(deployed, (session) =>
    controlServices(session, "stop", ["db", "web"], {}),
  );
  t.strictSame(steps.slice(0, 4), ["stop web", "stop db", "await web", "await db"]);
});
