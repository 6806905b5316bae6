import t from "tap";
import { Diagnostics } from "../../src/compose/load/diagnostics.ts";
import { resolveMiddlewares } from "../../src/compose/traefik/traefik-middlewares.ts";

t.test("nested Traefik chains do not multiply a middleware", async (t) => {
  const labels = new Map([
    ["http.middlewares.a.chain.middlewares", "c,c"],
    ["http.middlewares.b.chain.middlewares", "c@docker,d"],
  ]);
  const resolved = resolveMiddlewares(new Map([["middlewares", "a,b,a"]]), labels);
  t.strictSame(
    resolved.map(({ name }) => name),
    ["c", "d"],
  );
});

t.test("a problem that quotes a long value keeps only its start and end", async (t) => {
  const diagnostics = new Diagnostics({ allowIgnored: false });
  diagnostics.problem({ file: "a", line: 1, column: 1 }, `key ${"x".repeat(500_000)} is unknown`);
  t.match(diagnostics.problems()[0]?.message, /^key x{1,2000}…x{1,2000} is unknown$/);
});
