import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ServiceView } from "../../src/api/contract/index.ts";
import { parseFlagPattern } from "../../src/cli/compat/pattern.ts";
import { flagAliases } from "../../src/cli/compat/table/flags.ts";
import { aliasTables } from "../../src/cli/compat/table/tools.ts";
import { translateCommandLine } from "../../src/cli/compat/translate.ts";
import { makeProgram } from "../../src/cli/program.ts";
import { resolveCommand } from "../../src/cli/session/command-tree.ts";
import { findInMessage } from "./find.ts";
import { speedUp } from "./project.ts";
import { Operator, type Testbed } from "./testbed.ts";

/** Runs every alias that takes a name against every kind of target, and checks its suggestions. */

type Kind = {
  /** The name to pass. */
  readonly name: string;
  readonly services: Readonly<Record<string, object>>;
  /** A command to run after the deployment. */
  readonly after?: string;
  readonly isReady: (service: ServiceView) => boolean;
};

const image = "example/web:1";
const web = { web: { image, deploy: { replicas: 2 } } };
const pod = { ...web, side: { image, network_mode: "service:web" } };
const job = { image, deploy: { mode: "replicated-job" } };
const runs = ({ running, desired }: ServiceView) => running > 0 && running === desired;
const hasRun = ({ job }: ServiceView) => job?.runs.at(-1)?.state === "succeeded";

/** The in-memory engine makes `migrate`, `backup`, `fetch` and hooks exit. */
export const kinds = {
  replicated: { name: "web", services: web, isReady: runs },
  global: { name: "web", services: { web: { image, deploy: { mode: "global" } } }, isReady: runs },
  stopped: {
    name: "web",
    services: web,
    after: "skein stop web",
    isReady: ({ running }) => running === 0,
  },
  ended: {
    name: "fetch",
    services: { fetch: { image, restart: "no" } },
    isReady: ({ completed }) => completed === 1,
  },
  job: { name: "migrate", services: { migrate: job }, isReady: hasRun },
  "job that runs": {
    name: "slow",
    services: { slow: job },
    isReady: ({ running }) => running > 0,
  },
  "scheduled job": {
    name: "backup",
    services: { backup: { image, "x-schedule": "0 3 29 2 *" } },
    isReady: () => true,
  },
  asleep: {
    name: "web",
    services: {
      web: {
        image,
        ports: ["8080:80"],
        "x-autoscale": { min: 0, max: 2, concurrency: 9, window: "1s", idle: "1s" },
      },
    },
    isReady: ({ isAsleep }) => isAsleep === true,
  },
  sidecar: { name: "side", services: pod, isReady: runs },
  task: { name: "web.2", services: web, isReady: runs },
  "task of a job": { name: "migrate.1", services: { migrate: job }, isReady: hasRun },
  "unknown name": { name: "nobody", services: web, isReady: runs },
} satisfies Record<string, Kind>;

export type KindCheck = { readonly kind: keyof typeof kinds; readonly includesExact: boolean };

export type KindResult = {
  readonly kind: string;
  readonly aliases: number;
  /** The suggestions that ran successfully. */
  readonly suggestions: readonly string[];
  readonly problems: readonly string[];
};

const program = makeProgram("0");
const namePlaceholder = /\b(?:SERVICE|TASK|JOB)\b/;
/** Commands that block until interrupted, or need a real engine. */
const unsupported = /^skein (?:\S+ )*?(?:port-forward|cp|build|pull|once|events)\b/;

/** Builds a line with this name for each command alias and each approximate flag alias. */
function linesFor(name: string): readonly string[] {
  const rows = aliasTables.flatMap(({ names, aliases }) =>
    aliases
      .filter(({ pattern }) => namePlaceholder.test(pattern))
      .map(({ pattern }) => `${names[0]} ${pattern}`),
  );
  const flagged = flagAliases.flatMap(({ commands = ["ps", "history", "inspect"], aliases }) =>
    commands.flatMap((command) => {
      const [first, ...rest] = resolveCommand(program, command.split(" ")).registeredArguments;
      if (!/^(?:SERVICE(?!=)|OBJECT)/.test(first?.name() ?? "")) return [];
      const operands = ["SERVICE", ...rest.filter((each) => each.required).map(() => "COMMAND")];
      return aliases
        .filter(
          ({ kind, pattern }) => kind === "near" && !parseFlagPattern(pattern).value?.includes("="),
        )
        .map(({ pattern }) => [command, pattern, ...operands].join(" "));
    }),
  );
  const values: Readonly<Record<string, string>> = { N: "1", SIGNAL: "HUP", TIME: "1s" };
  return [...rows, ...flagged].map((row) =>
    `skein ${row}`
      .replace(/\|[\w.-]+|[[\]]|\.\.\./g, "")
      .replace(/SERVICE\.N/, name.includes(".") ? name : "$&")
      .replace(/(?<!-)\b[A-Z]+\b/g, (word) =>
        namePlaceholder.test(word) ? name : (values[word] ?? "x"),
      ),
  );
}

/** Keeps one exact alias per resulting native command. */
function withoutRepeats(lines: readonly string[], includesExact: boolean): readonly string[] {
  const byMeaning = lines.flatMap((line) => {
    const translation = translateCommandLine(program, line.split(" ").slice(1));
    if (translation?.kind !== "run") return [[line, line] as const];
    const native = `skein ${translation.argv.join(" ").replace("--here ", "")}`;
    return includesExact && !unsupported.test(native) ? [[native, line] as const] : [];
  });
  return [...new Map(byMeaning).values()];
}

export async function checkKind(
  testbed: Testbed,
  { kind, includesExact }: KindCheck,
): Promise<KindResult> {
  const { name, services, after, isReady }: Kind = kinds[kind];
  const folder = join(testbed.directory, "shop");
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "compose.yaml"), speedUp(JSON.stringify({ services })));
  const operator = new Operator(testbed, folder);
  const state = async () =>
    (await operator.json<ServiceView[]>("skein ls")).map((each) => `${each.version}`).join();
  const setUp = async () => {
    await operator.must("skein down --if-deployed -n shop");
    await operator.must("skein up --no-wait");
    if (after !== undefined) await operator.must(after);
    await operator.until<ServiceView[]>("skein ls", ([first]) => !!first && isReady(first));
    return await state();
  };
  let baseline = await setUp();
  const run = async (line: string) => {
    // Waiting forever is correct for a job that never ends.
    const isEndless = kind === "job that runs" && /rollout status \S+$/.test(line);
    const bounded = isEndless ? `${line} --wait 1s` : line.replace(/(?<= logs.*) -f\b/, "");
    const outcome = await operator.try(bounded);
    if ((await state()) !== baseline) baseline = await setUp();
    return isEndless && outcome.status === 4 ? { ...outcome, status: 0 } : outcome;
  };
  const lines = withoutRepeats(linesFor(name), includesExact);
  const suggestions = new Map<string, string>();
  for (const line of lines) {
    const { output } = await run(line);
    for (const { text } of findInMessage(output)) suggestions.set(text, line);
  }
  const problems: string[] = [];
  const good: string[] = [];
  for (const [suggestion, line] of suggestions) {
    if (unsupported.test(suggestion) || /[<>]/.test(suggestion)) continue;
    // `up` would wait forever for a job that never ends.
    const waits = kind === "job that runs" && /^skein up\b/.test(suggestion);
    const { status, output } = await run(
      waits ? suggestion.replace(" up", " up --no-wait") : suggestion,
    );
    if (status === 0) good.push(suggestion);
    else
      problems.push(
        `\`${line}\` suggests \`${suggestion}\`, which exits with ${status}: ${output}`,
      );
  }
  return { kind, aliases: lines.length, suggestions: good, problems };
}
