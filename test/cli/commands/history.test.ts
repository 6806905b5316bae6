import t from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import type { RevisionView } from "../../../src/api/contract/index.ts";
import { history } from "../../../src/cli/commands/observe/why.ts";
import { quietSession, serviceView } from "../views.ts";

function revision(overrides: Partial<RevisionView>): RevisionView {
  return {
    revision: 1,
    createdAt: null,
    index: 1,
    by: "submitted",
    image: "web:1",
    changes: [],
    status: "kept",
    hasFailed: false,
    ...overrides,
  };
}

t.test("history marks a failed revision and the one restored in its place", async (t) => {
  const revisions = [
    revision({ revision: 5, status: "current" }),
    revision({ revision: 4, status: "forgotten" }),
    revision({ revision: 3, by: "failed" }),
    revision({ revision: 2, image: "web:bad", hasFailed: true }),
    revision({}),
  ];
  const client = createApiClient({
    send: async ({ path }) => ({
      status: 200,
      lines: (async function* () {
        yield JSON.stringify(path.endsWith("/history") ? revisions : [serviceView()]);
      })(),
    }),
  });
  const printed: string[] = [];
  await history(quietSession(client, { print: (text) => void printed.push(text) }), "web");
  const [, ...rows] = printed.join("").trimEnd().split("\n");
  t.strictSame(
    rows.map((row) => row.split(/ {2,}/)),
    [
      ["5", "-", "submitted", "web:1", "no longer known", "current"],
      ["4", "-", "submitted", "web:1", "no longer known", "forgotten"],
      ["3", "-", "restored", "web:1", "-", "kept"],
      ["2", "-", "submitted", "web:bad", "-", "failed, kept"],
      ["1", "-", "submitted", "web:1", "-", "kept"],
    ],
  );
});
