import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import { type Command, CommanderError } from "commander";
import t from "tap";
import { parseFlagPattern } from "../../../src/cli/compat/pattern.ts";
import { flagAliases } from "../../../src/cli/compat/table/flags.ts";
import { aliasTables } from "../../../src/cli/compat/table/tools.ts";
import { translateCommandLine } from "../../../src/cli/compat/translate.ts";
import { addDaemonCommand } from "../../../src/cli/daemon-commands.ts";
import { parseAndRun } from "../../../src/cli/parse.ts";
import { makeProgram } from "../../../src/cli/program.ts";
import { CliError } from "../../../src/cli/session/cli-error.ts";
import { commandPath, resolveCommand } from "../../../src/cli/session/command-tree.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { matchWhole } from "../../match-whole.ts";
import { serviceView } from "../views.ts";

// No daemon responds here, so suggestions come from the tables unrefined.
const folder = t.testdir({ "compose.yaml": "services: {web: {image: web}}" });
const socketPath = `${shortDirectory(t)}/nobody.sock`;
process.env["SKEIN_HOST"] = socketPath;
process.env["COMPOSE_FILE"] = `${folder}/compose.yaml`;

const flattenCommands = (command: Command): readonly Command[] => [
  command,
  ...command.commands.flatMap(flattenCommands),
];

/** Builds the real program with actions that only report the call. */
function createStubProgram(onCall: (command: Command) => void): Command {
  const program = makeProgram("0");
  addDaemonCommand(program, { version: "0", mainPath: "" });
  for (const command of flattenCommands(program)) {
    command.configureOutput({ writeOut: () => undefined, getOutHelpWidth: () => 80 });
    if (command.commands.length === 0) command.action(() => onCall(command));
  }
  return program;
}

const program = createStubProgram(() => undefined);

/** Returns the parser's errors for a command line. */
function problemsWith(argv: readonly string[]): readonly string[] {
  try {
    if (resolveCommand(program, argv) === program) return [`${argv[0]} is not a command`];
    program.parse(argv, { from: "user" });
    return [];
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    return error.exitCode === 0 ? [] : [`${argv.join(" ")}: ${error.message}`];
  }
}

/** Builds a command line from an alias's pattern or replacement. */
function example(side: string): readonly string[] {
  return side
    .replace(/ [<>] .*|\|[\w.-]+|[[\]]|\.\.\./g, "")
    .replace(/(?<!-)\b[A-Z]+\b/g, (name) => `my${name.toLowerCase()}`)
    .split(" ")
    .filter(Boolean);
}

/** Returns the command that runs, with its arguments and options, or else the hint. */
async function outcome(line: string) {
  let called: unknown;
  const fresh = createStubProgram((command) => {
    const { projectName: _, workloadKind: _kind, ...options } = command.optsWithGlobals();
    called = { words: [...commandPath(command), ...command.processedArgs.flat()], options };
  });
  return await parseAndRun(fresh, line.split(" ")).then(
    () => called,
    (error: Error) => error.message,
  );
}

t.test("every command alias matches its own pattern, and its replacement parses", async (t) => {
  for (const { title, names, aliases } of aliasTables) {
    const problems = aliases.flatMap((alias) => {
      const native = example(alias.replacement ?? "");
      const translation = translateCommandLine(program, example(`${names[0]} ${alias.pattern}`));
      const output =
        translation?.kind === "run" ? translation.argv.join(" ") : (translation?.text ?? "");
      const isReached =
        alias.kind === "same"
          ? output.replace(/^--here /, "") === native.join(" ")
          : output.includes(alias.note) && output.includes(native.join(" "));
      return [
        ...(isReached ? [] : [`${alias.pattern} gives ${output}`]),
        ...(alias.kind === "none" ? [] : problemsWith(native)),
      ];
    });
    t.strictSame(problems, [], title);
  }
});

t.test("every flag alias works in each spelling and on each of its commands", async (t) => {
  const problems = flagAliases.flatMap(({ commands = ["status"], aliases }) =>
    commands.flatMap((name) => {
      const path = name.split(" ");
      const operands = resolveCommand(program, path).registeredArguments.map(() => "x");
      const lineWith = (flags: readonly string[]) => [...path, ...flags, ...operands];
      return aliases.flatMap(({ pattern, replacement: native = "" }) => {
        const { names, value } = parseFlagPattern(pattern);
        const lines = names.map((flag) =>
          lineWith([value ? `${flag}=${value.split("|")[0]}` : flag]),
        );
        const unknown = lines.filter((line) => translateCommandLine(program, line) === undefined);
        return [
          ...unknown.map((line) => line.join(" ")),
          ...problemsWith(lineWith(example(native))),
        ];
      });
    }),
  );
  t.strictSame(problems, []);
});

t.test("an exact alias runs the same command as the native syntax", async (t) => {
  const cases = {
    "ps -aq": "ps -q",
    "docker cp -L web:/etc/a.conf -": "cp -L web:/etc/a.conf -",
    "compose cp a.conf web:/etc": "cp --here --all a.conf web:/etc",
    "compose cp --index 2 a.conf web:/etc": "cp --here a.conf web.2:/etc",
    "kubectl cp --retries 3 shop/web.1:/a a -c side": "cp -c side shop/web.1:/a a",
    "kubectl port-forward --address 0.0.0.0 svc/db :5432 80":
      "port-forward --address 0.0.0.0 svc/db :5432 80",
    "docker stats --no-stream web": "top --once web",
    "compose stats": "--here top",
    "kubectl top po -A --sort-by=memory": "top -A --sort memory --once tasks",
    "-p shop ps --format json": "ps -n shop --json",
    "get -n shop po -A -owide": "ps -n shop -A -o wide",
    "docker compose -f a.yml -p shop logs -ft --no-color web":
      "-f a.yml -n shop logs -f -t --here web",
    "stack deploy -c a.yml -c b.yml --prune --detach=false shop":
      "up -f a.yml -f b.yml --remove-orphans -n shop",
    "apply -f a.yml --dry-run=client": "up -f a.yml --dry-run",
    "scale --replicas 3 deployment.apps/web": "scale web=3",
    "rollout undo deploy/web --to-revision=2": "rollback web --to 2",
    "rollout restart shop/web": "restart shop/web",
    "uncordon n2": "node uncordon n2",
    "service rm jobs/mail": "rm jobs/mail",
    "describe pod web.1": "inspect web.1",
    "node update --label-add a=1 --label-add b=2 n1": "node label n1 a=1 b=2",
    "alloc logs -tail -n 5 -f web.1": "logs --tail 5 -f web.1",
    "rollout undo deploy/web --to-revision=0": "rollback web",
    "rm -f web": "rm --yes web",
    "stop -purge -namespace=shop web": "rm -n shop web",
    "compose stop web": "--here stop web",
    "compose scale web=2 db=1": "--here scale web=2 db=1",
    "docker-compose events": "--here events -f",
    "compose -p shop run --rm -iT --no-deps web rake -T":
      "-n shop once --rm -T --no-deps web rake -T",
    "compose run --interactive=false migrate": "once --no-stdin migrate",
    "compose down": "down --if-deployed",
    "compose --dry-run up -d": "up --dry-run -d",
    "status web": "inspect web",
    "compose exec -T db psql -c --format": "--here exec -i -T db psql -c --format",
    "docker run --net host -p 80:80 nginx -p --net":
      "run --network host --publish 80:80 nginx -p --net",
    "docker volume inspect data": "volume inspect data",
    "nomad job run s.yml": "up -f s.yml",
    "job plan s.yml": "plan -f s.yml",
    "plan s.yaml": "plan -f s.yaml",
    "rollback web 1": "rollback --to 1 web",
    "undo web": "rollback web",
    "job validate s.yml": "config -q -f s.yml",
  };
  for (const [typed, native] of Object.entries(cases)) {
    t.strictSame(
      [await outcome(typed), typeof (await outcome(native))],
      [await outcome(native), "object"],
      typed,
    );
  }
});

t.test("exec accepts flags after the service, and leaves those of its command alone", async (t) => {
  t.strictSame(await outcome("exec web -c side -- ls -t -- -purge"), {
    words: ["exec", "web", "ls", "-t", "--", "-purge"],
    options: { terminal: true, container: "side" },
  });
  t.match(await outcome("exec web --"), "missing required argument");
  t.match(await outcome("volume export data"), /'FILE'\n\(export takes .*<VOLUME> <FILE>\)$/);
});

t.test("an approximate alias is suggested with the user's arguments, and not run", async (t) => {
  const cases = {
    "--host /none docker top web -n shop": "--host /none top -n shop --once web",
    "compose run --service-ports -e A=1 web rake -T": "once -e A=1 web rake -T",
    "service create -n shop -p 80:80 nginx": "up -n shop -f FILE",
    "compose rm -f web": "--here rm web",
    "delete pod/web.2": "restart web",
    "stop -t 5 web": "stop web",
    "volume prune -f": "volume prune",
    "up --force-recreate -V": "up --force-recreate",
    "stack deploy": "up",
    "plan web": "up --dry-run web",
    "up --build --abort-on-container-exit --exit-code-from web": undefined,
    "diff web": "up --dry-run web",
    "ls -o yaml": "ls --json",
    "docker ps -l": "ps",
    "service update --force --image web:2 web": "up",
    "job run web.nomad.hcl": "up",
    "rollout promote web": "rollout resume web",
    "wait --for=condition=complete job/migrate": "rollout status migrate",
    "wait --for=delete deployment/db": undefined,
    "rollout abort web": "rollback web",
    "login -u me -p hush registry.test": "registry login --password-stdin -u me registry.test",
  };
  for (const [typed, native] of Object.entries(cases)) {
    t.equal(String(await outcome(typed)).split("Closest equivalent: skein ")[1], native, typed);
  }
});

t.test("commands in a note keep the user's cluster, file and project flags", async (t) => {
  for (const [typed, commands] of Object.entries({
    "compose -f t.yml -p ci up --exit-code-from web": [
      "-p ci -f t.yml up --build",
      "-p ci -f t.yml once --build SERVICE",
    ],
    "plan --build --host /none -f t.yml": ["--host /none -f t.yml build"],
    "kubectl --context far delete all --all": ["--context far down -n NAMESPACE --remove-orphans"],
  })) {
    t.strictSame(String(await outcome(typed)).match(/(?<=`skein )[^`]+/g), commands, typed);
    for (const command of commands) t.match(await outcome(command), { options: Object }, command);
  }
});

t.test("-f works after the command as well as before it", async (t) => {
  for (const [late, early] of Object.entries({
    "stop -f s.yml web": "-f s.yml stop web",
    "ps --file a.yaml -f b.yaml": "--file a.yaml -f b.yaml ps",
    "-n st stop -f s.yml": "-n st -f s.yml stop",
    "compose logs -f s.yml": "compose -f s.yml logs",
    "exec -f s.yml web tail -f c.yml": "-f s.yml exec web tail -f c.yml",
    "plan --here -f s.yml": "--here plan -f s.yml",
    "restart web --here -f s.yml": "--here -f s.yml restart web",
  })) {
    const expected = await outcome(early);
    const file = early.match(/\S+\.ya?ml/g)?.filter((name) => name !== "c.yml");
    matchWhole(t, expected, { options: { file } }, early);
    t.strictSame(await outcome(late), expected, late);
  }
});

t.test("with Compose's project flags, run and logs -n have Compose's meaning", async (t) => {
  for (const [typed, native] of Object.entries({
    "-f s.yml -p blue run --rm web sh": "-f s.yml -p blue once --rm web sh",
    "run -f s.yml web sh": "-f s.yml once web sh",
    "-p blue logs -n 5 web": "-p blue logs --tail 5 web",
    "logs -n 5 -p blue": "logs --tail 5 -p blue",
    "compose -p blue logs -n 5": "compose -p blue logs --tail 5",
    "docker logs -n 5 web": "logs --tail 5 web",
  })) {
    const expected = await outcome(native);
    t.type(expected, "object", native);
    t.strictSame(await outcome(typed), expected, typed);
  }
  matchWhole(t, await outcome("-p run run web"), { words: ["run", "web"] });
  matchWhole(t, await outcome("run web tail -f a.yml"), {
    words: ["run", "web", "tail", "-f", "a.yml"],
  });
  t.match(await outcome("logs -n 5"), { options: { namespace: "5" } });
});

t.test("`job run` takes a Compose file if no job has that name", async (t) => {
  const calls = async (name: string, isJob: boolean) => {
    const called: string[] = [];
    const fresh = createStubProgram((command) => {
      called.push(commandPath(command).join(" "));
      if (command.name() === "run" && !isJob) throw new CliError("not_found", "No such job.");
    });
    await parseAndRun(fresh, ["job", "run", name]).catch(() => called.push("refused"));
    return called;
  };
  t.strictSame(await calls("s.yml", false), ["job run", "up"]);
  t.strictSame(await calls("s.yml", true), ["job run"]);
  t.strictSame(await calls("backup", false), ["job run", "refused"]);
});

t.test("without a Compose file, the suggestion asks for one", async (t) => {
  const { COMPOSE_FILE } = process.env;
  process.env["COMPOSE_FILE"] = "";
  t.teardown(() => void Object.assign(process.env, { COMPOSE_FILE }));
  t.chdir(t.testdir());
  t.match(await outcome("service update --image web:2 st_web"), /equivalent: skein up -f FILE$/);
  t.match(await outcome("delete pods --all"), /equivalent: skein restart -n NAMESPACE$/);
  t.match(await outcome("job validate"), /equivalent: skein config -q -f FILE$/);
});

t.test("a suggestion for another project's service names that project", async (t) => {
  const services = [serviceView({ namespace: "st", name: "api" }), serviceView()];
  const daemon = createServer((_, response) => response.end(`${JSON.stringify(services)}\n`));
  await once(daemon.listen(socketPath), "listening");
  t.teardown(() => once(daemon.close(), "close"));
  process.env["COMPOSE_PROJECT_NAME"] = "shop";
  t.teardown(() => void delete process.env["COMPOSE_PROJECT_NAME"]);
  for (const line of [
    "service update --env-add A=1 st_api",
    "set image deploy/api api=web:2",
    "expose deploy api",
  ])
    t.match(await outcome(line), /belongs to st, .*\n.*equivalent: skein up -f FILE -n st$/);
  t.match(await outcome("service update --env-add A=1 shop_web"), /equivalent: skein up$/);
  t.match(await outcome("service create --name new api"), /equivalent: skein up$/);
  t.match(await outcome("-n st edit deploy api"), /equivalent: skein -n st up -f FILE$/);
  t.match(await outcome("expose deploy api -n st"), /equivalent: skein up -n st -f FILE$/);
  t.match(await outcome("compose -p st up --watch"), /equivalent: skein -p st up --build -f FILE$/);
  t.match(await outcome("job run -namespace=st x.nomad"), /equivalent: skein up \S+ st -f FILE$/);
  t.match(await outcome("stop -t 1 api"), /no service "api" in namespace "shop".* write st\/api/);
  t.match(await outcome("set env deploy/web A=1 -n shop"), /equivalent: skein up -n shop$/);
});

t.test("a suggestion is quoted so that a shell reads the original words", async (t) => {
  const words = ["it's", "$HOME; NAME", ">", ""];
  const translation = translateCommandLine(program, ["compose", "run", "-P", "web", ...words]);
  const suggestion =
    translation?.kind === "hint" ? translation.text.split("equivalent: skein ")[1] : "";
  const read = execFileSync("sh", ["-c", `printf '%s\\n' ${suggestion}`], {
    encoding: "utf8",
    cwd: t.testdir(),
  });
  t.strictSame(read.split("\n").slice(0, -1), ["once", "web", ...words]);
});

t.test("a flag that limits a command's effect is never dropped", async (t) => {
  for (const line of [
    "--kubeconfig prod delete deploy web",
    "delete deploy web --dry-run=client",
    "delete pvc data --dry-run=client",
    "delete deploy web -l a=b",
    "delete deploy web --cascade=orphan",
    "rm --force=false web",
    "delete deploy --all",
    "delete pvc --all",
    "delete pods",
    "compose -p staging up -d -n shop",
    "delete pods --all -A",
    "stack rm shop -n blog",
    "delete -k .",
    "volume prune -f --filter label=a=b",
    "compose --dry-run stop web",
    "compose --dry-run down -v",
  ]) {
    const output = await outcome(line);
    t.ok(typeof output === "string" && !output.includes("Closest equivalent"), line);
  }
});

t.test("a typo gets a spelling hint, and a partial alias lists its forms", async (t) => {
  t.match(await outcome("statsu"), /Did you mean status/);
  t.match(await outcome("up --biuld"), /Did you mean --build/);
  t.match(await outcome("volume rm -f --nod n1 data"), /does not support this use of --nod\./);
  t.match(await outcome("node lss"), /Did you mean ls/);
  t.match(await outcome("firewall allow 9100"), /firewall has status, enable/);
  t.match(await outcome("stack ps"), /forms:\n {2}stack ps STACK$/);
});

t.test("help fits 80 columns, and starts with the common commands", async (t) => {
  const lines = flattenCommands(program).flatMap((command) =>
    command.helpInformation().split("\n"),
  );
  t.strictSame(
    lines.filter((line) => line.length > 80),
    [],
  );
  t.match(program.helpInformation(), /\.\n\nCommon commands:\n {2}up /);
});
