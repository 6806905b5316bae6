import t from "tap";
import { formatProblem } from "../../src/compose/load/diagnostics.ts";
import { parseManifest } from "../../src/compose/parse-manifest.ts";

/** Used for every value that may be secret. */
const secret = "hunter2";
const file = `services:
  web:
    image: web:1
    command: ["run", "--pass", "${secret}"]
    entrypoint: run ${secret}
    environment:
      DB_PASSWORD: ${secret}
      URL: "a://b:${secret}@c/$X"
    labels:
      - a=${secret}
      - "b=${secret}"
    healthcheck: {test: curl ${secret}}
    logging: {options: {token: ${secret}}}
    env_file: [a.env]
    deploy: {labels: {a: ${secret}}}
    x-own: ${secret}
`;
const variables = `A=${secret}\nB ${secret}\n${secret} x\nC='${secret}\n`;

/** Returns all problems and notices. Any part of a malformed line may be a secret. */
function collectDiagnostics(text: string): string {
  const files = [{ name: "c.yaml", text }];
  const parsed = parseManifest({ files, environment: {}, readFile: () => variables });
  const problems = parsed.kind === "invalid" ? parsed.problems : [];
  return [...problems, ...parsed.notices].map(formatProblem).join("\n");
}

t.test("No syntax error quotes a value that may be secret", async (t) => {
  t.notMatch(collectDiagnostics(file), secret);
  const typos = [":", " ", "\n", "- ", "\t", "'", '"', "{", "}", "[", "]", "#"];
  const starts = ["&", "*", "!", "|", ">", "%", "@", "`", "=", "$", "${", "\\", "?"];
  const offsets = [...file.matchAll(new RegExp(secret, "g"))].map(({ index }) => index);
  const leaks: string[] = [];
  for (const offset of offsets) {
    // Also before the quote or the space in front of it.
    for (const at of [offset, offset - 1, offset - 2]) {
      for (const typo of [...typos, ...starts]) {
        const output = collectDiagnostics(file.slice(0, at) + typo + file.slice(at));
        if (output.includes(secret)) leaks.push(`${JSON.stringify(typo)} at ${at}: ${output}`);
      }
      const output = collectDiagnostics(file.slice(0, at) + file.slice(at + 1));
      if (output.includes(secret)) leaks.push(`without ${at}: ${output}`);
    }
  }
  t.strictSame(leaks, []);
});

t.test("A password with a dollar sign is not quoted as a variable name", async (t) => {
  const output = collectDiagnostics(
    `services: {web: {image: a, environment: {A: 'pa$${secret}', B: $NONE}}}`,
  );
  t.match(
    output,
    /the variable after this `\$` is not set and .*; write `\$\$` for a literal dollar sign/,
  );
  t.match(output, /the variable `NONE` is not set/);
});
