import t from "tap";
import { controlServices, remove, scale } from "../../../src/cli/commands/deploy/lifecycle.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { quietSession, serviceView } from "../views.ts";

t.test("an unknown service name prevents changes to all named services", async (t) => {
  const calls: string[] = [];
  const call = async (route: string) => {
    calls.push(route);
    return route === "listServices"
      ? [serviceView()]
      : { removed: [], volumes: [], unnamedVolumesOn: [], changes: [] };
  };
  const session = quietSession({ call } as unknown as Session["client"]);
  const names = ["web", "nope"];
  const commands = {
    scale: scale(session, ["web=2", "nope=3"], { detach: true }),
    stop: controlServices(session, "stop", names, { detach: true }),
    rm: remove(session, names, {}),
  };
  for (const [command, work] of Object.entries(commands)) {
    await t.rejects(work, { code: "not_found", message: /"nope"/ }, command);
  }
  t.strictSame(new Set(calls), new Set(["listServices"]));
});

t.test("all services are changed before any is awaited", async (t) => {
  const calls: string[] = [];
  const client = {
    call: async (route: string, { params }: { readonly params?: { readonly name: string } }) => {
      if (route === "listServices") return ["web", "api"].map((name) => serviceView({ name }));
      if (route === "storageWarnings") return [];
      calls.push(`${route} ${params?.name}`);
      return { index: 1, changes: [] };
    },
    stream: async function* () {
      yield* [];
    },
  };
  const session = quietSession(client as unknown as Session["client"]);
  const gone = { code: "unreachable" };
  await t.rejects(scale(session, ["web=2", "api=3"], {}), gone);
  await t.rejects(controlServices(session, "restart", ["web", "api"], {}), gone);
  t.strictSame(calls, [
    "scaleService web",
    "scaleService api",
    "steerService web",
    "steerService api",
  ]);
});
