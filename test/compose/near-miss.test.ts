import t from "tap";
import { findProblems, parseValid } from "./parse.ts";

const file = ({ top = "", service = "", volume = "" }) =>
  `name: shop\n${top}\nservices: {db: {image: db, volumes: ["data:/data"], ${service}}}\nvolumes: {data: {${volume}}}`;

const refused = [
  [{ volume: "x-copy: 2" }, /`x-copy` would protect nothing; did you mean `x-copies`\?/],
  [{ volume: "x-Copies: 2" }, /did you mean `x-copies`/],
  [{ volume: "x-backups: {stop: true}" }, /did you mean `x-backup`/],
  [{ service: "x-netwrk: {}" }, /did you mean `x-network`/],
  [{ service: "x-fail-over: {fence: true}" }, /did you mean `x-failover`/],
  [{ service: "x-copies: 2" }, /it belongs on the volume, under the top-level `volumes`\./],
  [{ service: "x-backup: false" }, /`x-backup` would protect nothing; it belongs on the volume/],
  [{ service: "x-backup: {to: /b, secret: key}" }, /it belongs on the volume/],
  [{ service: "deploy: {x-network: {}}" }, /it belongs in a service/],
  [{ service: "deploy: {x-machines: n1}" }, /it belongs in a service/],
  [
    { service: "x-ingress: [{host: a.test, port: 80, x-allow: [private]}]" },
    /did you mean `allow`/,
  ],
  [
    { service: "x-ingress: [{host: a.test, port: 80, x-basic-auth: []}]" },
    /did you mean `basic_auth`/,
  ],
  [{ service: "x-network: {x-allow: []}" }, /did you mean `allow`/],
  [{ top: "x-contxt: production" }, /did you mean `x-context`/],
] as const;

for (const [keys, message] of refused) {
  t.test(`${Object.values(keys)} is an error`, async (t) => {
    t.match(findProblems(file(keys)).join("\n"), message);
  });
}

const accepted = [
  { top: "x-network: &network {}" },
  { top: "x-networks: &networks []" },
  { top: "x-content: &content {}" },
  { top: "x-namespaces: &namespaces [a, b]" },
  { top: "x-contact: the platform team" },
  { service: "x-backup: true" },
  { service: "x-helthcheck: {}" },
  { service: "x-allow: [ann]" },
  { volume: "x-owner: ann" },
];

for (const keys of accepted) {
  t.test(`${Object.values(keys)} is accepted`, async (t) => {
    t.equal(parseValid(file(keys)).services.length, 1);
  });
}

t.test("`x-backup: false` on a mount is an error", async (t) => {
  const mount = "{type: bind, source: /srv, target: /data, x-backup: false}";
  const problems = findProblems(`services: {db: {image: db, volumes: [${mount}]}}`);
  t.match(problems.join("\n"), /would protect nothing.*skein backup --exclude/);
});
