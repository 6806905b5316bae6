import { findInPage, findInSource, type PrintedCommand } from "./find.ts";
import type { Transcript } from "./transcripts/find.ts";
import { parseBlocks } from "./transcripts/parse.ts";

const hints = [
  ["See: skein history {name}", /several namespaces/],
  ["See: skein logs --last 5 {key}", /--last/],
  ["See: skein why", /exits with 2/],
  ["See: skein events --since lately", /invalid time "lately"/],
  ["Start it with: skein job run {namespace}/{name}", /job/],
] as const;

const pages = [
  ["Try `skein config -f missing.yaml`.", /missing\.yaml/],
  ["```sh\nskein inspect shop/web.9 | cat\n```", /web\.9/],
  [
    "```yaml\nservices: {web: {image: web, port: 80}}\n```\nThen `skein lint`.",
    /unknown key `port`/,
  ],
] as const;

/** Typos with their expected suggestions. `staging` has the same services as `shop`. */
const typos = [
  ["logs wbe", "shop/web, staging/web"],
  ["scale shop/db=2 shpo/web=2", "shop/web, staging/web"],
  ["exec shop/db.7 sh", "shop/db.1, shop/db.2"],
  ["restart shop/db.7", "shop/db"],
  ["job run shop/bakup", "shop/backup, staging/backup"],
  ["describe shop/wbe", "shop/web, staging/web"],
  ["node inspect nn2", "n2"],
  ["volume copy shop_data --to nn2", "n2"],
  ["volume rm dta", "shop_data"],
  ["secret inspect tsl", "tls"],
  ["ns rm shpo", "shop"],
  ["certificate renew shop.locahlost", "shop.localhost"],
  ["logs postgres", undefined],
] as const;

function toTypoCase([line, near]: (typeof typos)[number], index: number): [PrintedCommand, RegExp] {
  const file = `planted-typo-${index}.ts`;
  const suggestion = near === undefined ? "" : RegExp.escape(`Did you mean ${near}?\n`);
  return [
    { text: `skein ${line}`, file, line: 1, isInSentence: false, manifests: [] },
    // `exec` reserves the usual exit codes for its command.
    new RegExp(`exits with ${line.startsWith("exec") ? 125 : 6}:\\nskein: .*\\n${suggestion}$`),
  ];
}

/** Deliberate mistakes that run like any printed command, with their expected failures. */
export const planted: ReadonlyMap<PrintedCommand, RegExp> = new Map([
  ...typos.map(toTypoCase),
  ...[...hints, ...pages].map(([text, failure], index): [PrintedCommand, RegExp] => {
    const [printed] =
      index < hints.length
        ? findInSource(`planted-${index}.ts`, `\`${text.replaceAll("{", "${")}\``)
        : findInPage(`planted-${index}.md`, text);
    if (printed === undefined) throw new Error(`no command is found in: ${text}`);
    return [printed, failure];
  }),
]);

const plantedPage = `Save this as \`compose.yaml\`:
~~~yaml
services: {web: {image: "example/web:1"}}
~~~
~~~console
$ skein up --no-wait
…
+ shop/web …
…
n2$ skein ls -q
shop/api
$ test -w /etc
$ echo $?
1
$ skein ps shop/api
skein: …
…
~~~`.replaceAll("~~~", "```");

/** A page with a right output, a wrong one, and two failures of which it announces one. */
export const plantedTranscript: Transcript = {
  name: "planted.md",
  setup: { page: "planted.md", sharesCluster: true, rules: [{ command: /./, repeatMs: 0 }] },
  blocks: parseBlocks(plantedPage),
};

export const plantedProblems = [
  undefined,
  "it prints something else",
  undefined,
  undefined,
  "it exits with 6 instead of 0",
];
