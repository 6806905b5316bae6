// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the syntax under test looks like that of templates.
import t from "tap";
import { findProblems, parseValid, web, webFile } from "../parse.ts";

function readEnvironment(text: string, environment: Readonly<Record<string, string>> = {}) {
  const service = web("env_file: web.env", { environment, readFile: () => text });
  return service.template.environment;
}

t.test("env_file", async (t) => {
  t.test("reads lines as Compose does", async (t) => {
    const text = `# comment
A=1
export B = two words   # comment
C='single $A # kept'
D="double $A\\n\\"x\\" \${A}0"
E=a#b
F=
G="first
second"
HOST
GONE
H=$A-$HOST
`;
    t.strictSame(readEnvironment(text, { HOST: "h" }), {
      A: "1",
      B: "two words",
      C: "single $A # kept",
      D: 'double 1\n"x" 10',
      E: "a#b",
      F: "",
      G: "first\nsecond",
      H: "1-h",
      HOST: "h",
    });
  });

  t.test("keeps what only looks like a comment, an escape or a variable", async (t) => {
    const text = `COLOUR=#ff0000
NONE= # only a comment
PATTERN="\\d+\\.\\w"
FOLDER='C:\\'
SPOKEN='Let\\'s go!'
PRICE=5$
SHELL_FIRST=$SET
SET=file
AFTER=$SET
`;
    t.strictSame(readEnvironment(text, { SET: "shell" }), {
      COLOUR: "#ff0000",
      NONE: "",
      PATTERN: "\\d+\\.\\w",
      FOLDER: "C:\\",
      SPOKEN: "Let's go!",
      PRICE: "5$",
      SHELL_FIRST: "shell",
      SET: "file",
      AFTER: "shell",
    });
  });

  t.test("accepts a colon as the separator, except in raw format", async (t) => {
    const text = "A: 1\nB : 'two words' # comment\nC:\nD:a=b\nE=a:b\nexport F: \"$A\"";
    t.strictSame(readEnvironment(text), {
      A: "1",
      B: "two words",
      C: "",
      D: "a=b",
      E: "a:b",
      F: "1",
    });
    const raw = web("env_file: [{path: web.env, format: raw}]", {
      readFile: () => "a:b=c",
    });
    t.strictSame(raw.template.environment, { "a:b": "c" });
  });

  t.test("later files override earlier ones, and `environment` overrides all", async (t) => {
    const files: Readonly<Record<string, string>> = {
      "a.env": "A=a\nB=a\nC=a",
      "b.env": "B=b\nC=b",
    };
    const service = web("env_file: [a.env, {path: b.env}]\nenvironment: [C=c]", {
      readFile: (path) => files[path],
    });
    t.strictSame(service.template.environment, { A: "a", B: "b", C: "c" });
  });

  t.test("interpolates from the shell, then `environment`, then earlier files", async (t) => {
    const files: Readonly<Record<string, string>> = {
      "a.env": "OUTER=a\nOWN=a\nEARLIER=a\nREPLACED=a\nKEPT=a",
      "b.env": "REPLACED=b\nALL=$OUTER-$OWN-$EARLIER-$REPLACED-$UNSET\nKEPT\nOWN",
    };
    const lines = "env_file: [a.env, b.env]\nenvironment: [OWN=service, OUTER=service, UNSET]";
    const service = web(lines, {
      readFile: (path) => files[path],
      environment: { OUTER: "outside" },
    });
    t.strictSame(service.template.environment, {
      ALL: "outside-service-a-b-",
      EARLIER: "a",
      KEPT: "a",
      OUTER: "service",
      OWN: "service",
      REPLACED: "b",
    });
  });

  t.test("a missing file is a problem, unless it is not required", async (t) => {
    const readFile = () => undefined;
    t.strictSame(findProblems(webFile("env_file: [a.env]"), { readFile }), [
      "c.yaml:4:16: the file `a.env` does not exist; add the file, or write `{path: …, required: false}`",
    ]);
    t.strictSame(
      findProblems(webFile("env_file: [{path: a.env, required: false}]"), { readFile }),
      [],
    );
  });

  t.test("a NUL byte is rejected at its position", async (t) => {
    const readFile = () => 'A=1\nB="x\n  \0"';
    t.strictSame(findProblems(webFile("env_file: a.env"), { readFile }), [
      "a.env:3:3: the file contains a NUL byte, which cannot be passed to a process; save it as UTF-8 text",
    ]);
  });

  t.test("is rejected without file access", async (t) => {
    t.strictSame(findProblems(webFile("env_file: a.env")), [
      "c.yaml:4:15: `a.env` cannot be read here; only the CLI can read files, so deploy with `skein up`",
    ]);
  });

  t.test("rejects text after a closing quote", async (t) => {
    const readFile = () => `A="x" B=2\nB='y'z\nC="\n"`;
    t.strictSame(findProblems(webFile("env_file: a.env"), { readFile }), [
      "a.env:1:1: unexpected text after the closing quote; move it inside the quotes, or to its own line",
      "a.env:2:1: unexpected text after the closing quote; move it inside the quotes, or to its own line",
    ]);
  });

  t.test("reports the line of each error", async (t) => {
    const readFile = () => 'A=1\nnot a line\nB=${\nC="open\n';
    t.strictSame(findProblems(webFile("env_file: a.env"), { readFile }), [
      "a.env:2:1: this is not a `KEY=value` line; put quotes around a multi-line value",
      "a.env:3:1: `${` is not followed by the name of a variable; write `$$` for a literal dollar sign",
      "a.env:4:1: the quote is not closed; end the value with the same quote",
    ]);
  });
});

t.test("environment", async (t) => {
  t.test("inherits a key without a value from the environment, if it is set", async (t) => {
    const lines = "environment: {A: , B: , C: ''}";
    const { services, notices } = parseValid(webFile(lines), { environment: { A: "1" } });
    t.strictSame(services[0]?.template.environment, { A: "1", C: "" });
    t.strictSame(notices, [
      "c.yaml:4:24: the variable `B` is not set in your environment, so the container does not get it; export it, or give it a value here",
    ]);
  });

  t.test("can inherit COMPOSE_PROJECT_NAME", async (t) => {
    const { template } = web("environment: [COMPOSE_PROJECT_NAME]", { directory: "shop" });
    t.strictSame(template.environment, { COMPOSE_PROJECT_NAME: "shop" });
  });

  t.test("passes numbers and booleans on as they are written", async (t) => {
    const { template } = web("environment: {A: 1.10, B: 0x1F, C: true, D: 1e3}");
    t.strictSame(template.environment, { A: "1.10", B: "0x1F", C: "true", D: "1e3" });
  });

  t.test("takes any name, also one that is special in JavaScript", async (t) => {
    const { template } = web('environment: ["__proto__=x"]');
    t.strictSame(Object.entries(template.environment), [["__proto__", "x"]]);
  });

  t.test("replaces variables, and warns of those that are missing", async (t) => {
    const lines = 'environment:\n  A: "${X:-x} $GONE"\n  B: |\n    one\n    $GONE';
    const { services, notices } = parseValid(webFile(lines));
    t.strictSame(services[0]?.template.environment, { A: "x ", B: "one\n\n" });
    t.strictSame(notices, [
      "c.yaml:5:19: the variable `GONE` is not set and defaults to an empty string",
      "c.yaml:8:9: the variable `GONE` is not set and defaults to an empty string",
    ]);
  });
});

t.test("a carriage return ends a line in a file without line feeds", async (t) => {
  t.strictSame(readEnvironment("# old\rA=1\rB=2\r"), { A: "1", B: "2" });
  t.strictSame(readEnvironment("A='1\r2'\n"), { A: "1\r2" });
});
