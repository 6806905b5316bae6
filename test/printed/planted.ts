import { inPage, inSource, type Printed } from "./find.ts";

const hints = [
  ["See: skein history {name}", /several namespaces/],
  ["See: skein logs --last 5 {key}", /--last/],
  ["See: skein why", /ends with 2/],
  ["See: skein events --since lately", /"lately" is no time/],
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

/** Mistakes that go the way of all that is printed, and how each has to fail. */
export const planted: ReadonlyMap<Printed, RegExp> = new Map(
  [...hints, ...pages].map(([text, failure], index) => {
    const [printed] =
      index < hints.length
        ? inSource(`planted-${index}.ts`, `\`${text.replaceAll("{", "${")}\``)
        : inPage(`planted-${index}.md`, text);
    if (printed === undefined) throw new Error(`no command is found in: ${text}`);
    return [printed, failure];
  }),
);
