import t from "tap";
import { Diagnostics } from "../../src/compose/load/diagnostics.ts";
import { findProblems, parseValid, webFile } from "./parse.ts";

/** Lines under `web:`, starting at line 4, column 5, and their expected problems. */
const cases: readonly {
  readonly name: string;
  readonly lines: string;
  readonly expected: readonly string[];
}[] = [
  {
    name: "an unknown key is reported with its position and the closest key",
    lines: "deploy:\n  replcas: 3",
    expected: ["c.yaml:5:7: unknown key `replcas` in `deploy`; did you mean `replicas`?"],
  },
  {
    name: "a mount with an empty source is rejected instead of becoming anonymous",
    lines: 'volumes: ["$DATA:/data"]',
    expected: [
      "c.yaml:4:15: the mount `:/data` has an empty source; add a source, or write only the path for an anonymous volume",
    ],
  },
  {
    name: "a misplaced key is reported with its correct section",
    lines: "replicas: 3",
    expected: [
      "c.yaml:4:5: unknown key `replicas` in service `web`; `replicas` belongs in `deploy`",
    ],
  },
  {
    name: "a misplaced key is not mistaken for a similar key",
    lines: "start_period: 3s\nlimits: {}\nmemory: 8m",
    expected: [
      "c.yaml:4:5: unknown key `start_period` in service `web`; `start_period` belongs in `healthcheck`",
      "c.yaml:5:5: unknown key `limits` in service `web`; `limits` belongs in `deploy.resources`",
      "c.yaml:6:5: unknown key `memory` in service `web`; `memory` belongs in `deploy.resources.limits`",
    ],
  },
  {
    name: "a key that resembles nothing gets no suggestion",
    lines: "zzzzzz: 3",
    expected: ["c.yaml:4:5: unknown key `zzzzzz` in service `web`; correct or remove it"],
  },
  {
    name: "a key that every object inherits in JavaScript is unknown like any other",
    lines: "constructor: 3\n__proto__: 4",
    expected: [
      "c.yaml:4:5: unknown key `constructor` in service `web`; correct or remove it",
      "c.yaml:5:5: unknown key `__proto__` in service `web`; correct or remove it",
    ],
  },
  {
    name: "several problems are reported at once, in the order of the file",
    lines: "deploy:\n  replicas: three\n  labels: 3\ninit: maybe",
    expected: [
      'c.yaml:5:17: `deploy.replicas` must be a whole number from 0 to 10000, not the string "three"',
      "c.yaml:6:15: `deploy.labels` must be a map, or a list of `KEY=value`, not a number",
      'c.yaml:7:11: `init` must be true or false, not the string "maybe"',
    ],
  },
  {
    name: "a number out of its range names the range",
    lines: "deploy: {replicas: -1, update_config: {max_failure_ratio: 1.5}}",
    expected: [
      "c.yaml:4:24: `deploy.replicas` must be a whole number from 0 to 10000, not the number -1",
      "c.yaml:4:63: `deploy.update_config.max_failure_ratio` must be a number from 0 to 1, not the number 1.5",
    ],
  },
  {
    name: "x-update requires a strategy",
    lines: "x-update: {keep: 5m}",
    expected: [
      "c.yaml:4:15: `x-update.strategy` must be `rolling`, `blue-green` or `canary`, not absent",
    ],
  },
  {
    name: "blue-green rejects stop-first and canary options",
    lines:
      "x-update: {strategy: blue-green, canary: 2}\nports: [{target: 80, published: 80, mode: host}]",
    expected: [
      "c.yaml:4:26: `blue-green` runs old and new tasks side by side, but this service stops the old ones first; remove `order: stop-first`, writable named volumes, `network_mode: host` and fixed ports in mode `host`, or use another strategy",
      "c.yaml:4:46: `x-update.canary` does not apply to `strategy: blue-green`; remove `canary`",
    ],
  },
  {
    name: "canary must be a count or a percentage",
    lines: "x-update: {strategy: canary, canary: 120%, keep: 1m}",
    expected: [
      'c.yaml:4:42: `x-update.canary` must be a number of tasks such as `2`, or a percentage such as `10%`, not the string "120%"',
      "c.yaml:4:54: `x-update.keep` does not apply to `strategy: canary`; remove `keep`",
    ],
  },
  {
    name: "fencing requires a delay that covers the stop time",
    lines: "x-failover: {fence: true}\nstop_grace_period: 25s",
    expected: [
      "c.yaml:4:17: a fenced service needs `x-failover.after` of at least 45s: the time to stop under `stop_grace_period`, plus 20s for its node to detect a partition; write `after: 45s` or more",
    ],
  },
  {
    name: "fencing rejects keep-original and start-first",
    lines:
      "x-failover: {after: 29s, fence: true, reconnect: keep-original}\ndeploy: {update_config: {order: start-first}}",
    expected: [
      "c.yaml:4:25: a fenced service needs `x-failover.after` of at least 30s: the time to stop under `stop_grace_period`, plus 20s for its node to detect a partition; write `after: 30s` or more",
      "c.yaml:4:54: a fenced task is stopped when its node is partitioned, so there is no original to keep; remove `reconnect` or `fence`",
      "c.yaml:5:13: a fenced service cannot run two tasks in one slot, even during an update; write `order: stop-first`",
    ],
  },
  {
    name: "a global service rejects x-failover",
    lines: "x-failover: {after: 1m}\ndeploy: {mode: global}",
    expected: [
      "c.yaml:4:17: the tasks of a global service or job do not fail over to another node; remove `x-failover`",
    ],
  },
  {
    name: "a job rejects x-update",
    lines: "x-update: {strategy: canary}\ndeploy: {mode: global-job}",
    expected: [
      "c.yaml:4:15: a job has no rollout: each run uses the latest revision; remove `x-update`",
    ],
  },
  {
    name: "a map instead of a number, and the reverse",
    lines: "scale: {a: 1}\ndeploy: 3\nhealthcheck: []",
    expected: [
      "c.yaml:4:12: `scale` must be a whole number from 0 to 10000, not a map",
      "c.yaml:5:13: `deploy` must be a map, not the number 3",
      "c.yaml:6:18: `healthcheck` must be a map, not a list",
    ],
  },
  {
    name: "a missing value is reported at its key",
    lines: "user:",
    expected: ["c.yaml:4:5: `user` must be a string, not empty"],
  },
  {
    name: "a duration without a unit",
    lines: "stop_grace_period: 30",
    expected: [
      "c.yaml:4:24: `stop_grace_period` must be a duration such as `1m30s`, not the number 30; write the unit: `30s`",
    ],
  },
  {
    name: "an interval below zero",
    lines: "healthcheck: {test: a, interval: -1s}",
    expected: [
      'c.yaml:4:38: `healthcheck.interval` must be a duration longer than zero, such as `1m30s`, not the string "-1s"',
    ],
  },
  {
    name: "an amount of memory that no engine accepts",
    lines: "mem_limit: 128",
    expected: [
      "c.yaml:4:16: `mem_limit` must be an amount of memory of at least 6M, such as `256M`, not the number 128",
    ],
  },
  {
    name: "a negative number of CPUs",
    lines: "cpus: -1",
    expected: [
      "c.yaml:4:11: `cpus` must be a number of CPUs from 0.001 to 1024, such as `0.5`, not the number -1",
    ],
  },
  {
    name: "a misspelt choice",
    lines: "deploy: {update_config: {order: start-frist}}",
    expected: [
      'c.yaml:4:37: `deploy.update_config.order` must be `start-first` or `stop-first`, not the string "start-frist"; did you mean `start-first`?',
    ],
  },
  {
    name: "an unknown pull policy",
    lines: "pull_policy: every_day",
    expected: [
      'c.yaml:4:18: `pull_policy` must be `missing`, `always`, `never`, `build`, `daily`, `weekly` or an interval such as `every_12h`, not the string "every_day"',
    ],
  },
  {
    name: "an unsupported key is reported with an alternative",
    lines: "provider: {type: a}",
    expected: [
      "c.yaml:4:5: `provider` is not supported yet; the cluster cannot start or monitor such a Compose plugin: run it yourself, and put its address in `x-external`",
    ],
  },
  {
    name: "an unknown node role",
    lines: 'deploy: {placement: {constraints: ["node.role != manager", "node.role == leader"]}}',
    expected: ["c.yaml:4:64: `node.role == leader` has an unknown role: use `manager` or `worker`"],
  },
  {
    name: "invalid ports",
    lines: 'ports: ["abc", "80:", "70000", "80:80:80", "80/icmp", 8.5]',
    expected: [
      "c.yaml:4:13: `abc` is not a valid port; write `PUBLISHED:TARGET` or `TARGET`, with numbers from 1 to 65535",
      "c.yaml:4:20: `80:` is not a valid port; write `PUBLISHED:TARGET` or `TARGET`, with numbers from 1 to 65535",
      "c.yaml:4:27: `70000` is not a valid port; write `PUBLISHED:TARGET` or `TARGET`, with numbers from 1 to 65535",
      "c.yaml:4:36: `80:80:80` is not a valid port; write `PUBLISHED:TARGET` or `TARGET`, with numbers from 1 to 65535",
      "c.yaml:4:48: `80/icmp` has no valid protocol; write `tcp` or `udp` after the `/`",
      "c.yaml:4:59: `8.5` is not a valid port; write `PUBLISHED:TARGET` or `TARGET`, with numbers from 1 to 65535",
    ],
  },
  {
    name: "port ranges of different lengths",
    lines: 'ports: ["8000-8001:80-82"]',
    expected: [
      "c.yaml:4:13: the published range 8000-8001 differs in length from the container's range; make both ranges equally long",
    ],
  },
  {
    name: "a referenced file without file access",
    lines: "security_opt: [seccomp=unconfined, 'seccomp:./profile.json']",
    expected: [
      "c.yaml:4:40: `./profile.json` cannot be read here; only the CLI can read files, so deploy with `skein up`",
    ],
  },
  {
    name: "variables written as in a map",
    lines: 'environment: ["A: 1", "B = 2"]',
    expected: [
      "c.yaml:4:19: `A: …` is not a valid environment variable name; write `KEY=value`, without spaces",
      "c.yaml:4:27: `…` is not a valid environment variable name; write `KEY=value`, without spaces",
    ],
  },
  {
    name: "an invalid address is rejected instead of publishing on all addresses",
    lines: 'ports: ["127.0.0.256:80:80", "localhost:80:80", {target: 80, host_ip: lo}]',
    expected: [
      "c.yaml:4:13: `127.0.0.256:80:80` does not start with a valid IP address; write one such as `127.0.0.1` or `[::1]`, or omit it for all addresses",
      "c.yaml:4:34: `localhost:80:80` does not start with a valid IP address; write one such as `127.0.0.1` or `[::1]`, or omit it for all addresses",
      'c.yaml:4:75: `ports.host_ip` must be an IP address, not the string "lo"; write one such as `127.0.0.1` or `[::1]`, or omit it for all addresses',
    ],
  },
  {
    name: "ports in long syntax",
    lines:
      "ports:\n  - published: 80\n  - {target: 80, mode: ingress}\n  - {target: 80, published: x}\n  - {target: 80, protocl: tcp}",
    expected: [
      "c.yaml:5:9: the port has no `target`; name the container's port",
      'c.yaml:7:33: `ports.published` must be a port from 1 to 65535, or 0 for a free one, not the string "x"',
      "c.yaml:8:22: unknown key `protocl` in `ports`; did you mean `protocol`?",
    ],
  },
  {
    name: "more ports than a service may have",
    lines: 'ports: ["1000-30000:1000-30000"]',
    expected: [
      "c.yaml:4:12: the ranges in `ports` contain 29001 ports; at most 20000 are allowed; use `network_mode: host`, which gives it all ports of its host",
    ],
  },
  {
    name: "one published port for two ports of the container",
    lines: 'ports: ["80:8080", "80:9090"]',
    expected: [
      "c.yaml:4:24: the port 80/tcp is already used by `web`, at c.yaml:4; change one of them",
    ],
  },
  {
    name: "invalid constraints",
    lines: 'deploy: {placement: {constraints: ["node.rack==manager", "node.hostnme == a", "a"]}}',
    expected: [
      "c.yaml:4:40: `node.rack` is not a supported node attribute; use `node.id`, `node.hostname`, `node.platform.os`, `node.platform.arch` or `node.labels.NAME`",
      "c.yaml:4:62: `node.hostnme` is not a supported node attribute; did you mean `node.hostname`?",
      "c.yaml:4:83: `a` is not a valid constraint; write `key == value` or `key != value`",
    ],
  },
  {
    name: "conflicting short and long forms",
    lines: "scale: 2\nmem_limit: 8m\ndeploy: {replicas: 3, resources: {limits: {memory: 9m}}}",
    expected: [
      "c.yaml:4:12: `scale` is 2 and `deploy.replicas` is 3; keep one of them",
      "c.yaml:5:16: `mem_limit` conflicts with `deploy.resources`; keep one of them",
    ],
  },
  {
    name: "a global service with a number of replicas",
    lines: "deploy: {mode: global, replicas: 3}",
    expected: [
      "c.yaml:4:20: a service in mode `global` runs once on every node and cannot have a replica count; remove `replicas`, or `mode: global`",
    ],
  },
  {
    name: "a reservation above the limit",
    lines: "mem_limit: 8m\nmem_reservation: 9m",
    expected: [
      "c.yaml:3:5: more bytes of memory are reserved than the limit allows; raise the limit, or reserve less",
    ],
  },
  {
    name: "an unknown restart policy",
    lines: "restart: allways",
    expected: [
      'c.yaml:4:14: `restart` must be `no`, `always`, `on-failure`, `on-failure:ATTEMPTS` or `unless-stopped`, not the string "allways"; did you mean `always`?',
    ],
  },
  {
    name: "a restart policy that YAML reads as a boolean",
    lines: "restart: false",
    expected: [
      'c.yaml:4:14: `restart` must be `no`, `always`, `on-failure`, `on-failure:ATTEMPTS` or `unless-stopped`, not false; write `"no"`',
    ],
  },
  {
    name: "x-keep-unhealthy on an image's health check",
    lines: "healthcheck: {interval: 5s, x-keep-unhealthy: true}",
    expected: [
      "c.yaml:4:51: `x-keep-unhealthy` has no effect on an image's built-in health check; add a `test`, or remove this key",
    ],
  },
  {
    name: "two health checks, one of them invalid",
    lines: "healthcheck: {test: a}\nx-healthcheck: {http: healthz}",
    expected: [
      "c.yaml:5:20: `healthcheck` and `x-healthcheck` cannot both be set; keep the one that best shows whether the service works",
      'c.yaml:5:27: `x-healthcheck.http` must be a port and a path such as `:8080/healthz`, not the string "healthz"',
    ],
  },
  {
    name: "a health check without a valid command",
    lines: 'healthcheck: {test: ["curl", "localhost"]}',
    expected: [
      'c.yaml:4:25: `healthcheck.test` has no valid command; write a shell command, `["CMD", program, argument…]`, `["CMD-SHELL", line]` or `["NONE"]`',
    ],
  },
  {
    name: "invalid ingress rules",
    lines: 'x-ingress: ["a_b.example.com:80", "a.example.com", {path: /x}, "a.example.com/x y:80"]',
    expected: [
      "c.yaml:4:17: `a_b.example.com` is not a valid host name; write a name such as `shop.example.com:8080`",
      "c.yaml:4:39: the ingress rule for `a.example.com` needs a port, because the service has no port; write `a.example.com:PORT`",
      "c.yaml:4:56: the ingress rule has no `host`; name the host to route",
      "c.yaml:4:68: `/x y` is not a valid path; write a path that starts with `/` and has no spaces, `?` or `#`",
    ],
  },
  {
    name: "a TCP host name in x-ports is rejected",
    lines: 'x-ports: ["a.example.com:80/tcp"]',
    expected: [
      "c.yaml:4:15: `x-ports: a.example.com:80/tcp` is not supported yet; write `HOST:PORT/http`, or use `ports` and `x-ingress`",
    ],
  },
  {
    name: "invalid mounts",
    lines: 'volumes: ["data:/data", "~ab:/x", "/a:/b:Z", "/a:/d:or", "/a:b"]',
    expected: [
      "c.yaml:4:15: the volume `data` is not declared; add `data:` under the top-level `volumes:`",
      "c.yaml:4:29: the source `~ab` is in another user's home directory; write `~/`, or use the absolute path of a directory on the nodes",
      "c.yaml:4:50: unknown mount option `or`; write for example `ro`, or remove it",
      "c.yaml:4:62: the mount point `b` is not an absolute path; write a container path that starts with `/`",
    ],
  },
  {
    name: "invalid variables, labels, commands and names",
    lines:
      'environment: {a=b: 1}\nlabels: [skein.x=1]\ncommand: a "b\nimage2: x\nhostname: a b\nstop_signal: stop!\ncap_add: [no way]',
    expected: [
      "c.yaml:4:19: `a= …` is not a valid environment variable name; rename the variable",
      "c.yaml:5:14: the label `skein.x` is reserved; use a name that does not start with `skein.`",
      "c.yaml:6:14: `command` has an unclosed quote; close it, or write the arguments as a list",
      "c.yaml:7:5: unknown key `image2` in service `web`; did you mean `image`?",
      'c.yaml:8:15: `hostname` must be a host name of at most 63 letters, digits, `-`, `_` and `.`, not the string "a b"',
      'c.yaml:9:18: `stop_signal` must be a signal such as `SIGTERM`, not the string "stop!"',
      "c.yaml:10:15: `no way` is not a capability; write a name such as `NET_ADMIN`, or `ALL`",
    ],
  },
  {
    name: "a string where a map of conditions is expected",
    lines: "depends_on: {db: healthy}",
    expected: [
      'c.yaml:4:22: `depends_on.db` contains the string "healthy" where a map is expected; correct or remove the entry',
    ],
  },
  {
    name: "pairs written as a list of maps",
    lines: "environment:\n  - A=1\n  - B: 2\n  - [C]\nlabels:\n  - a: b",
    expected: [
      "c.yaml:6:9: `environment` contains a map where `KEY=value` is expected; write `B=…`",
      "c.yaml:7:9: `environment` contains a list where `KEY=value` is expected; correct or remove the entry",
      "c.yaml:9:9: `labels` contains a map where `KEY=value` is expected; write `a=…`",
    ],
  },
  {
    name: "a map or null where a list is expected",
    lines: "volumes: {v: /x}\nports: {80: 80}\ncap_add: {a: b}\ndns:",
    expected: [
      "c.yaml:4:14: `volumes` must be a list of `[SOURCE:]TARGET[:ro]` or maps, not a map",
      "c.yaml:5:12: `ports` must be a list of `[PUBLISHED:]TARGET[/PROTOCOL]` or maps, not a map",
      "c.yaml:6:14: `cap_add` must be a list of strings, not a map",
      "c.yaml:7:5: `dns` must be a list of strings, not empty",
    ],
  },
  {
    name: "a list item that is not a string",
    lines: "cap_add: [{a: 1}]\nports: [[80]]\ncommand: [a, [b]]",
    expected: [
      "c.yaml:4:15: `cap_add` contains a map where a string is expected; correct or remove the entry",
      "c.yaml:5:13: `ports` contains a list where a string is expected; correct or remove the entry",
      "c.yaml:6:18: `command` contains a list where a string is expected; correct or remove the entry",
    ],
  },
];

t.test("Problems of a service", async (t) => {
  for (const { name, lines, expected } of cases) {
    t.test(name, async (t) => {
      t.strictSame(findProblems(webFile(lines)), expected);
    });
  }
});

const files: readonly {
  readonly name: string;
  readonly text: string;
  readonly expected: readonly string[];
}[] = [
  {
    name: "no file content at all",
    text: "# nothing\n",
    expected: ["c.yaml:1:1: the file is empty; add `services:` with at least one service"],
  },
  {
    name: "no services",
    text: "name: a",
    expected: [
      "c.yaml:1:1: the manifest has no services; add `services:` with at least one service and its `image`",
    ],
  },
  {
    name: "a list",
    text: "- a",
    expected: [
      "c.yaml:1:1: a manifest must be a map with keys such as `services:`; check that this is a Compose file",
    ],
  },
  {
    name: "a service without an image",
    text: "services:\n  web: {}\n  api:\n",
    expected: [
      "c.yaml:2:3: the service `web` has no `image`; name the image to run",
      "c.yaml:3:3: the service `api` has no `image`; name the image to run",
    ],
  },
  {
    name: "invalid image names",
    text: "services: {a: {image: Web}, b: {image: 'a b'}, c: {image: ''}}",
    expected: [
      'c.yaml:1:23: `image` must be the name of an image such as `example/web:1.2`, not the string "Web"; write `web`: image names must be lower case, except for the tag',
      'c.yaml:1:40: `image` must be the name of an image such as `example/web:1.2`, not the string "a b"',
      "c.yaml:1:59: `image` must be a string, not an empty string",
    ],
  },
  {
    name: "an image ID",
    text: `services: {a: {image: 'sha256:${"a".repeat(64)}'}}`,
    expected: [
      "c.yaml:1:23: `image` is an image ID, which is valid only in the engine that has it; give the image a tag, and use that name",
    ],
  },
  {
    name: "invalid service names",
    text: `services: {_web: {image: a}, -: {image: a}, ${"a".repeat(64)}: {image: a}, a/b: {image: a}}`,
    expected: [
      "c.yaml:1:12: `_web` is not a valid service name: a name must have at most 63 letters, digits, `.`, `_` and `-`, and start with a letter or digit; write `web`",
      "c.yaml:1:30: `-` is not a valid service name: a name must have at most 63 letters, digits, `.`, `_` and `-`, and start with a letter or digit; rename the service",
      `c.yaml:1:45: \`${"a".repeat(59)}…\` is not a valid service name: a name must have at most 63 letters, digits, \`.\`, \`_\` and \`-\`, and start with a letter or digit; write \`${"a".repeat(63)}\``,
      "c.yaml:1:123: `a/b` is not a valid service name: a name must have at most 63 letters, digits, `.`, `_` and `-`, and start with a letter or digit; write `a-b`",
    ],
  },
  {
    name: "an invalid project name",
    text: "name: '+++'\nservices: {a: {image: a}}",
    expected: [
      'c.yaml:1:7: `name` must be at most 63 lower-case letters, digits, `-` and `_`, not the string "+++"',
    ],
  },
  {
    name: "two services that publish one port, and two that route one path",
    text: `services:
  web: {image: a, ports: ["8080:80", {target: 53, published: 53, protocol: udp, mode: host}], x-ingress: ["a.example.com:80"]}
  api: {image: a, ports: ["8080:81", "53:53/tcp"], x-ingress: ["A.example.com:81"]}
  own: {image: a, ports: [{target: 1, published: 8080, mode: host}]}`,
    expected: [
      "c.yaml:3:27: the port 8080/tcp is already used by `web`, at c.yaml:2; change one of them",
      "c.yaml:3:64: the route a.example.com/ is already used by `web`, at c.yaml:2; change one of them",
      "c.yaml:4:27: the port 8080/tcp is already used by `web`, at c.yaml:2; change one of them",
    ],
  },
  {
    name: "a duplicate key",
    text: "services:\n  web:\n    image: a\n    image: b\n",
    expected: ["c.yaml:4:5: duplicate key `image`, first defined on line 3; remove one of them"],
  },
  {
    name: "a tab",
    text: "services:\n\tweb:\n",
    expected: ["c.yaml:2:1: YAML cannot be indented with tabs; use spaces"],
  },
  {
    name: "an unclosed quote is reported at its start",
    text: 'services:\n  web:\n    image: "a\n',
    expected: ["c.yaml:3:12: the quote is not closed; end the value with the same quote"],
  },
  {
    name: "an unclosed quote suppresses follow-up errors",
    text: 'services:\n  web:\n    image: "a\n    command: ["x"]\n    user: "b"\n',
    expected: ["c.yaml:3:12: the quote is not closed; end the value with the same quote"],
  },
  {
    name: "an unquoted value that contains a colon and a space",
    text: "services:\n  web:\n    command: echo it's: so # yes\n",
    expected: [
      "c.yaml:3:14: a value that contains `: ` needs quotes; put it in single quotes, and double any single quote inside it",
    ],
  },
  {
    name: "a line that is indented too far",
    text: "services:\n  web:\n    image: a # why\n     # not\n     init: true\n",
    expected: [
      "c.yaml:5:6: `init: …` is not indented like the lines before it; indent sibling entries equally",
    ],
  },
  {
    name: "an item that is not indented like those before it",
    text: "services:\n  web:\n    image: a\n    ports:\n      - 80\n     - 81\n",
    expected: [
      "c.yaml:6:6: `- …` is not indented like the lines before it; indent sibling entries equally",
    ],
  },
  {
    name: "an item among keys",
    text: "services:\n  web:\n    image: a\n    environment:\n      A: 1\n      - B=2\n",
    expected: [
      "c.yaml:6:7: `- B= …` is not indented like the lines before it; indent sibling entries equally",
    ],
  },
  {
    name: "a quoted value whose continuation is not indented enough",
    text: "services:\n  web:\n    command: 'a\n    b'\n    image: a\n",
    expected: [
      "c.yaml:3:14: the quote is not closed; indent its continuation line further than its key",
    ],
  },
  {
    name: "a line that is not indented far enough",
    text: "services:\n  web:\n    image: a\n   init: true\n",
    expected: [
      "c.yaml:4:4: `init: …` is not indented like the lines before it; indent sibling entries equally",
    ],
  },
  {
    name: "a key without a space after its colon",
    text: "services:\n  web:\n    image:a\n    init: true\n",
    expected: ["c.yaml:3:5: `image: …` is not a key-value pair; add a space after the colon"],
  },
  {
    name: "a key without its colon",
    text: "services:\n  web:\n    image: a\n    ports\n      - 80\n",
    expected: ["c.yaml:4:5: `ports` is not a key-value pair; write `ports:`"],
  },
  {
    name: "another syntax error is reported within the file",
    text: "services:\n  web: [a\n\n",
    expected: [
      "c.yaml:2:10: this is not valid YAML: Flow sequence in block collection must be sufficiently indented and end with a ]; check the brackets, quotes and indentation here",
    ],
  },
  {
    name: "several documents",
    text: "services: {}\n---\nservices: {}\n",
    expected: ["c.yaml:2:1: the file contains several YAML documents; split it into several files"],
  },
  {
    name: "tags",
    text: "services: !resett null\nname: !!binary aa\n",
    expected: [
      "c.yaml:1:11: this tag is not supported; quote a value that starts with `!`",
      "c.yaml:2:7: the tag `!!binary` is not supported; remove it",
    ],
  },
  {
    name: "an undefined alias, a recursive alias, and a merge of a scalar",
    text: "services:\n  a: {image: *b}\n  c: &c {image: a, x-c: *c}\n  d: {<<: 3, image: a}",
    expected: [
      "c.yaml:2:14: this alias has no preceding anchor; quote a value that starts with `*`",
      "c.yaml:3:25: the anchor `&c` contains itself; remove this alias",
      "c.yaml:4:7: `<<` must be followed by a map or a list of maps; write `<<: *NAME`, with the anchor of a map",
    ],
  },
  {
    name: "a missing required variable, and a variable without a name",
    text:
      'services:\n  web:\n    image: "a:$' +
      '{TAG:?say which}"\n    user: |\n      a $$ b $1\n      c $' +
      "{1}\n",
    expected: [
      'c.yaml:3:15: the variable `TAG` must have a value: "say which"; set it in the environment or in `.env`',
      "c.yaml:6:9: `${` is not followed by the name of a variable; write `$$` for a literal dollar sign",
    ],
  },
];

t.test("Problems of a file", async (t) => {
  for (const { name, text, expected } of files) {
    t.test(name, async (t) => {
      t.strictSame(findProblems(text), expected);
    });
  }

  t.test("at most 100 problems are reported", async (t) => {
    const lines = Array.from({ length: 300 }, (_, index) => `zzz${index}: 1`).join("\n");
    t.equal(findProblems(webFile(lines)).length, 100);
  });
});

t.test("A NUL byte in any key or value is rejected at its position", async (t) => {
  for (const [lines, prefix] of [
    [String.raw`command: "sleep \0 1"`, "c.yaml:4:14: `sleep \\0 1`"],
    [String.raw`entrypoint: [sh, "-\x00c"]`, "c.yaml:4:22: `-\\0c`"],
    [String.raw`user: "a\0"`, "c.yaml:4:11: `a\\0`"],
    [String.raw`working_dir: "/\0"`, "c.yaml:4:18: `/\\0`"],
    [String.raw`hostname: "a\u0000b"`, "c.yaml:4:15: `a\\0b`"],
    [String.raw`labels: {a: "\0"}`, "c.yaml:4:17: `\\0`"],
    [String.raw`labels: {"a\0": b}`, "c.yaml:4:14: `a\\0`"],
    [String.raw`environment: {A: "\0"}`, "c.yaml:4:22: `\\0`"],
    [String.raw`environment: ["A=\0"]`, "c.yaml:4:19: `A=\\0`"],
    [String.raw`environment: {"A\0": b}`, "c.yaml:4:19: `A\\0`"],
    ["user: a\0b", "c.yaml:4:11: `a\\0b`"],
    ["user: $NUL", "c.yaml:4:11: `a\\0`"],
  ] as const) {
    const problems = findProblems(webFile(lines), { environment: { NUL: "a\0" } });
    const expected = `${prefix} contains a NUL byte, which cannot be passed to a process; remove it`;
    t.strictSame(problems, [expected], JSON.stringify(lines));
  }
});

t.test("Bounds", async (t) => {
  t.test("a file larger than 1 MiB is not read", async (t) => {
    const text = `services: {}\n#${"a".repeat(2 ** 20)}`;
    t.strictSame(findProblems(text), [
      "c.yaml:1:1: the file is larger than 1 MiB; split it into several files",
    ]);
  });

  t.test("nested aliases are limited", async (t) => {
    const levels = Array.from({ length: 9 }, (_, level) => {
      const aliases = Array.from({ length: 10 }, () => `*l${level}`).join(",");
      return `x-l${level + 1}: &l${level + 1} [${aliases}]`;
    });
    t.strictSame(findProblems(["x-l0: &l0 [a]", ...levels].join("\n")), [
      "c.yaml:6:11: this contains more than 100000 values with its aliases expanded; simplify the manifest, or split it into several projects",
    ]);
  });

  t.test("merge keys are limited", async (t) => {
    const keys = Array.from({ length: 2_000 }, (_, index) => `k${index}: 1`).join(", ");
    const merges = Array.from({ length: 100 }, (_, index) => `x-m${index}: {<<: *m}`).join("\n");
    const [problem] = findProblems(`x-m: &m {${keys}}\n${merges}`);
    t.match(problem, /contains more than 100000 values with its aliases expanded/);
  });

  t.test("interpolation is limited", async (t) => {
    const text = webFile(`user: "${"$BIG".repeat(1_000)}"`);
    t.strictSame(findProblems(text, { environment: { BIG: "x".repeat(10_000) } }), [
      "c.yaml:4:428: the value is longer than 1 MiB after interpolation; mount large content as a file",
    ]);
  });

  t.test("notices about missing variables are limited", async (t) => {
    const { notices } = parseValid(webFile(`user: "a${"$A ".repeat(300_000)}"`));
    t.equal(notices.length, 100);
  });

  t.test("a hint is computed only if it is shown", async (t) => {
    const diagnostics = new Diagnostics({ allowIgnored: false });
    let calls = 0;
    const hint = () => `hint ${++calls}`;
    for (let line = 1; line <= 300; line += 1) {
      diagnostics.problem({ file: "c.yaml", line, column: 1 }, "wrong", hint);
      diagnostics.problem({ file: "c.yaml", line: 1, column: 1 }, "wrong", hint);
    }
    t.equal(calls, 100);
    t.match(diagnostics.problems()[0], { message: "wrong", hint: "hint 1" });
  });

  t.test("suggestions for many long misspelt names are fast", async (t) => {
    const nameOf = (seed: number) =>
      Array.from({ length: 50 }, (_, at) =>
        String.fromCharCode(97 + ((seed * (at + 7) ** 2) % 26)),
      ).join("");
    const services = Array.from(
      { length: 999 },
      (_, n) => `  ${n}${nameOf(n)}: {image: a, depends_on: [${n}${nameOf(n)}x]}`,
    );
    const before = process.cpuUsage().user;
    const problems = findProblems(["services:", ...services].join("\n"));
    t.ok(process.cpuUsage().user - before < 5_000_000);
    t.match(problems[0], /there is no service `0a+x`; did you mean `0a+`\?$/);
  });

  t.test("values nested too deeply are refused", async (t) => {
    const text = `x-a: ${"[".repeat(60)}${"]".repeat(60)}`;
    t.strictSame(findProblems(text), [
      "c.yaml:1:56: values are nested more than 50 deep; simplify the manifest, or split it into several projects",
    ]);
  });

  t.test("nesting beyond the YAML parser's own limit is rejected", async (t) => {
    const text = `x-a: ${"[".repeat(5_000)}${"]".repeat(5_000)}`;
    t.match(findProblems(text)[0], /values are nested more than 50 deep; simplify/);
  });

  t.test("100 files are accepted, and 101 are rejected", async (t) => {
    const given = (count: number) => ({
      files: Array.from({ length: count }, (_, n) => ({
        name: `${n}.yaml`,
        text: "services: {a: {image: a}}",
      })),
    });
    t.strictSame(findProblems("", given(100)), []);
    t.strictSame(findProblems("", given(101)), [
      "100.yaml:1:1: the manifest consists of more than 100 files; simplify the manifest, or split it into several projects",
    ]);
  });
});
