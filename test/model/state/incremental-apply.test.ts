import t from "tap";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import { emptyClusterState, maxClusterVersion } from "../../../src/model/state/index.ts";
import { perTier } from "../../tier.ts";
import { randomCommands } from "./random-commands.ts";
import { putImage, stateAfter, web } from "./states.ts";

/** A snapshot costs far more than a command. */
const compareEvery = perTier({ gate: 10, full: 1 });

t.test("apply: warm indexes give the same bytes as a restored snapshot", async (t) => {
  const outcomes = new Set<string>();
  const mismatches: string[] = [];
  for (let seed = 1; seed <= 4; seed += 1) {
    let state = emptyClusterState;
    for (const command of randomCommands(seed, maxClusterVersion, () => state).take(250)) {
      const index = state.index + 1;
      const snapshot = index % compareEvery === 0 ? encodeState(state) : undefined;
      // A dry run must leave no trace.
      if (index % 3 === 0) apply(state, index, putImage("dry"));
      const warm = apply(state, index, command);
      state = warm.state;
      outcomes.add(warm.outcome.kind === "accepted" ? command.kind : warm.outcome.code);
      if (snapshot === undefined) continue;
      const cold = apply(decodeState(snapshot).state, index, command);
      if (Buffer.compare(encodeState(state), encodeState(cold.state)) !== 0)
        mismatches.push(`seed ${seed}, entry ${index}`);
    }
  }
  t.same(mismatches, []);
  for (const each of ["update_tasks", "put_value", "remove_node", "quota_exceeded"])
    t.ok(outcomes.has(each), each);
});

t.test("apply: a service without tasks keeps few templates", async (t) => {
  const revisions = Array.from({ length: 50 }, (_, i) => putImage(`web:${i}`));
  t.ok(Number(stateAfter(...revisions).services.get(web)?.templates.size) <= 12);
});
