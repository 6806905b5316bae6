import { Readable } from "node:stream";
import t from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { findTask, splitTaskName } from "../../../src/cli/session/find-task.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { quietSession, serviceView, taskView } from "../views.ts";

/** Each service has two running tasks. */
function sessionWith(names: readonly string[]): Session {
  const taskOf = (service: string, slot: number) =>
    taskView({
      service,
      slot,
      id: `${service}-${slot}`,
      name: `${service}.${slot}`,
      status: "running",
    });
  const client = createApiClient({
    send: async ({ path }) => {
      const service = new URL(path, "http://skein").searchParams.get("service") ?? "";
      const response = path.startsWith("/v1/services")
        ? names.map((name) => serviceView({ name }))
        : [taskOf(service, 1), taskOf(service, 2)];
      return { status: 200, lines: Readable.from([JSON.stringify(response)]) };
    },
  });
  return quietSession(client);
}

t.test("findTask resolves task names", async (t) => {
  const session = sessionWith(["web", "My.App", "node_exporter", "v1", "v1.2"]);
  const cases: readonly (readonly [text: string, id: string])[] = [
    ["web", "web-1"],
    ["web.2", "web-2"],
    ["web/2", "web-2"],
    ["shop/web.2", "web-2"],
    ["node_exporter.2", "node_exporter-2"],
    ["My.App", "My.App-1"],
    ["My.App.2", "My.App-2"],
    ["shop/My.App.2", "My.App-2"],
    ["v1.2", "v1.2-1"],
    ["v1.1", "v1-1"],
    ["v1/2", "v1-2"],
  ];
  for (const [text, id] of cases) {
    t.test(`${text} is ${id}`, async (t) => {
      t.equal((await findTask(session, text)).id, id);
    });
  }
  t.strictSame(await splitTaskName(session, "My.App"), { service: "My.App", task: undefined });
  const refusing = quietSession(
    createApiClient({ send: () => Promise.reject(new Error("No namespace is called My.App.")) }),
  );
  t.strictSame(await splitTaskName(refusing, "My.App/2"), { service: "My.App", task: "2" });
});
