import t from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { recover } from "../../../src/cli/commands/cluster/recover.ts";
import { quietSession } from "../views.ts";

/** Recovers on the only survivor, and returns the output before and after. */
async function runRecover({ isVoter }: { readonly isVoter: boolean }) {
  const nodes = [
    { id: "a", name: "n1", isSelf: false, isVoter: true, position: null },
    { id: "b", name: "n2", isSelf: true, isVoter, position: { index: 7, term: 1 } },
  ];
  const client = createApiClient({
    send: async () => ({
      status: 200,
      lines: (async function* () {
        yield JSON.stringify({
          clusterId: "c",
          commitIndex: 7,
          nodes,
          storage: [],
          refusal: null,
          index: 8,
        });
      })(),
    }),
  });
  const printed: string[] = [];
  await recover(quietSession(client, { print: (text) => printed.push(text) }), { yes: true });
  return printed;
}

t.test("recover on a non-voter warns of the lost key and does not suggest a join", async (t) => {
  const [before, after] = await runRecover({ isVoter: false });
  t.match(before, "no node can join");
  t.notMatch(after, "join");
});

t.test("recover on a voter suggests joining more nodes", async (t) => {
  const [before, after] = await runRecover({ isVoter: true });
  t.notMatch(before, "no node can join");
  t.match(after, "join more nodes");
});
