import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ServiceView } from "../../src/api/contract/index.ts";
import { parseFlagPattern } from "../../src/cli/compat/pattern.ts";
import { flagAliases } from "../../src/cli/compat/table/flags.ts";
import { aliasTables } from "../../src/cli/compat/table/tools.ts";
import { translateCommandLine } from "../../src/cli/compat/translate.ts";
import { makeProgram } from "../../src/cli/program.ts";
import { resolveCommand } from "../../src/cli/session/command-tree.ts";
import { inMessage } from "./find.ts";
import { hurried } from "./project.ts";
import { Operator, type Stage } from "./stage.ts";

/** Runs every alias that takes a name against every kind of target, and checks its suggestions. */

type Kind = {
  /** The name to pass. */
  readonly name: string;
  readonly services: Readonly<Record<string, object>>;
  /** A command to run after the deployment. */
  readonly after?: string;
  readonly isThere: (service: ServiceView) => boolean;
};

const image = "example/web:1";
const web = { web: { image, deploy: { replicas: 2 } } };
const pod = { ...web, side: { image, network_mode: "service:web" } };
const job = { image, deploy: { mode: "replicated-job" } };
const runs = ({ running, desired }: ServiceView) => running > 0 && running === desired;
const hasRun = ({ job }: ServiceView) => job?.runs.at(-1)?.state === "succeeded";

/** The in-memory engine makes `migrate`, `backup` and `fetch` exit. */
export const kinds = {
  replicated: { name: "web", services: web, isThere: runs },
  global: { name: "web", services: { web: { image, deploy: { mode: "global" } } }, isThere: runs },
  stopped: {
    name: "web",
    services: web,
    after: "skein stop web",
    isThere: ({ running }) => running === 0,
  },
  ended: {
    name: "fetch",
    services: { fetch: { image, restart: "no" } },
    isThere: ({ completed }) => completed === 1,
  },
  job: { name: "migrate", services: { migrate: job }, isThere: hasRun },
  "job that runs": {
    name: "slow",
    services: { slow: job },
    isThere: ({ running }) => running > 0,
  },
  "scheduled job": {
    name: "backup",
    services: { backup: { image, "x-schedule": "0 3 29 2 *" } },
    isThere: () => true,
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
    isThere: ({ isAsleep }) => isAsleep === true,
  },
  sidecar: { name: "side", services: pod, isThere: runs },
  task: { name: "web.2", services: web, isThere: runs },
  "task of a job": { name: "migrate.1", services: { migrate: job }, isThere: hasRun },
  "unknown name": { name: "nobody", services: web, isThere: runs },
} satisfies Record<string, Kind>;

export type Crossing = { readonly kind: keyof typeof kinds; readonly withRunRows: boolean };

export type Crossed = {
  readonly kind: string;
  readonly habits: number;
  /** The suggestions that ran successfully. */
  readonly offers: readonly string[];
  readonly problems: readonly string[];
};

const program = makeProgram("0");
const aName = /\b(?:SERVICE|TASK|JOB)\b/;
/** Commands that block until interrupted, or need a real engine. */
const notPlayed = /^skein (?:\S+ )*?(?:port-forward|cp|build|pull|once|events)\b/;

/** Builds a line with this name for each command alias and each approximate flag alias. */
function linesFor(name: string): readonly string[] {
  const rows = aliasTables.flatMap(({ names, aliases }) =>
    aliases
      .filter(({ pattern }) => aName.test(pattern))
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
      .replace(/(?<!-)\b[A-Z]+\b/g, (word) => (aName.test(word) ? name : (values[word] ?? "x"))),
  );
}

/** Keeps one exact alias per resulting native command. */
function withoutRepeats(lines: readonly string[], withRunRows: boolean): readonly string[] {
  const byMeaning = lines.flatMap((line) => {
    const meant = translateCommandLine(program, line.split(" ").slice(1));
    if (meant?.kind !== "run") return [[line, line] as const];
    const ours = `skein ${meant.argv.join(" ").replace("--here ", "")}`;
    return withRunRows && !notPlayed.test(ours) ? [[ours, line] as const] : [];
  });
  return [...new Map(byMeaning).values()];
}

export async function cross(stage: Stage, { kind, withRunRows }: Crossing): Promise<Crossed> {
  const { name, services, after, isThere }: Kind = kinds[kind];
  const folder = join(stage.directory, "shop");
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "compose.yaml"), hurried(JSON.stringify({ services })));
  const operator = new Operator(stage, folder);
  const state = async () =>
    (await operator.json<ServiceView[]>("skein ls")).map((each) => `${each.version}`).join();
  const setUp = async () => {
    await operator.must("skein down --if-deployed -n shop");
    await operator.must("skein up -d");
    if (after !== undefined) await operator.must(after);
    await operator.until<ServiceView[]>("skein ls", ([first]) => !!first && isThere(first));
    return await state();
  };
  let asItWas = await setUp();
  const type = async (line: string) => {
    // Waiting forever is correct for a job that never ends.
    const isEndless = kind === "job that runs" && /rollout status \S+$/.test(line);
    const bounded = isEndless ? `${line} --wait 1s` : line.replace(/(?<= logs.*) -f\b/, "");
    const outcome = await operator.try(bounded);
    if ((await state()) !== asItWas) asItWas = await setUp();
    return isEndless && outcome.status === 4 ? { ...outcome, status: 0 } : outcome;
  };
  const lines = withoutRepeats(linesFor(name), withRunRows);
  const offers = new Map<string, string>();
  for (const line of lines) {
    const { output } = await type(line);
    for (const { text } of inMessage(output)) offers.set(text, line);
  }
  const problems: string[] = [];
  const good: string[] = [];
  for (const [offer, line] of offers) {
    if (notPlayed.test(offer) || /[<>]/.test(offer)) continue;
    // `up` would wait forever for a job that never ends.
    const waits = kind === "job that runs" && /^skein up\b/.test(offer);
    const { status, output } = await type(waits ? offer.replace(" up", " up -d") : offer);
    if (status === 0) good.push(offer);
    else problems.push(`\`${line}\` suggests \`${offer}\`, which exits with ${status}: ${output}`);
  }
  return { kind, habits: lines.length, offers: good, problems };
}
