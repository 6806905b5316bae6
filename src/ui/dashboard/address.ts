import type { Place } from "../model/index.ts";

/** Of each place, what stands in the path of its address; all else is in the query. */
const inPath: Readonly<Record<Place["kind"], string>> = {
  overview: "",
  namespaces: "",
  services: "namespace",
  tasks: "namespace",
  service: "service",
  task: "service",
  machines: "",
  machine: "name",
  events: "object",
  logs: "objects",
  history: "service",
  why: "service",
  waiting: "",
  doctor: "",
};

/** `#/service/shop/web`: in the fragment, so that a server has one page to serve. */
export function addressOf({ kind, ...fields }: Place): string {
  if (kind === "overview") return "#/";
  const { [inPath[kind]]: main = "", ...others } = fields as Record<string, string>;
  const path = encodeURIComponent(String(main)).replace(/%2[FC]/g, decodeURIComponent);
  const query = Object.entries(others)
    .map(([name, value]) => `${name}=${encodeURIComponent(value)}`)
    .join("&");
  return `#/${kind}${path && `/${path}`}${query && `?${query}`}`;
}

/** What is no address of a place leads to the overview. */
export function placeOf(address: string): Place {
  const [, kind = "", path = "", query] = /^#\/(\w+)\/?([^?]*)\??(.*)$/.exec(address) ?? [];
  if (!Object.hasOwn(inPath, kind)) return { kind: "overview" };
  const field = inPath[kind as Place["kind"]];
  // As a value of a query, what is badly escaped stays as it stands.
  const main = new URLSearchParams(`main=${path}`).get("main") ?? "";
  const given = [...new URLSearchParams(query)].filter(([name]) =>
    ["name", "id", "namespace", "task", "at", "container"].includes(name),
  );
  const fields = { ...Object.fromEntries(given), ...(field && main && { [field]: main }), kind };
  const needed = [field === "service" && field, /^(task|machine)$/.test(kind) && "name"];
  if (needed.some((name) => name && !(name in fields))) return { kind: "overview" };
  const objects = main.split(",").filter((object) => object !== "");
  return (kind === "logs" ? { ...fields, objects } : fields) as Place;
}
