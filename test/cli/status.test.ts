import t from "tap";
import { ApiClient } from "../../src/api/index.ts";
import { status } from "../../src/cli/commands/see.ts";
import { quietSession, statusWith } from "./views.ts";

t.test("a certificate with a short life is no reason to restart a daemon", async (t) => {
  const certificateExpiresAt = new Date(2 * 86_400_000).toISOString();
  const view = { ...statusWith({ hasQuorum: true }), certificateExpiresAt };
  const client = new ApiClient({
    send: async ({ path }) => ({
      status: 200,
      lines: (async function* () {
        yield JSON.stringify(path === "/v1/status" ? view : []);
      })(),
    }),
  });
  const printed: string[] = [];
  await status(quietSession(client, { print: (text) => printed.push(text) }));
  t.match(printed.join(""), /^certificate +ends in 2 days$/m);
  t.notMatch(printed.join(""), "warning");
});
