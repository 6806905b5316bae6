import t from "tap";
import { toDockerBuildCommand } from "../../../src/client/deploy/images/build-command.ts";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import { refreshAfterMs } from "../../../src/model/spec/index.ts";
import { findProblems, parseValid, web, webFile } from "../parse.ts";

const project = `
name: shop
services:
  Web_:
    pull_policy: daily
    build:
      context: ./web
      dockerfile: docker/release
      args: [A=$$1 2, SET, UNSET]
      additional_contexts: {base: "service:base"}
      secrets: [{source: token, target: npm}]
      extra_hosts: {mirror: 10.0.0.9}
      ulimits: {nofile: 64}
  base: {build: "https://git.example.com/base.git#main"}
secrets: {token: {environment: TOKEN}}
`;
const manifest = parseValid(project, { environment: { SET: "yes" } });

t.test(
  "builds get image names, follow their bases, and round-trip through rendering",
  async (t) => {
    t.strictSame(
      manifest.builds?.map(({ image }) => image),
      ["shop-base", "shop-web"],
    );
    t.strictSame(parseValid(renderManifestText(manifest)), manifest);
  },
);

t.test("a build's command line contains no secret", async (t) => {
  const calls = (hasBuildx: boolean) =>
    (manifest.builds ?? []).map((build) =>
      toDockerBuildCommand(build, {
        ...{ hasBuildx, platform: undefined },
        resolvePath: (path) => path.replace(".", "/shop"),
        imageOf: (service) => `shop-${service}`,
        resolveSecret: () => ({ value: "hush" }),
      }),
    );
  const [base, app] = calls(true);
  t.equal(base?.args.at(-1), "https://git.example.com/base.git#main");
  t.strictSame(app?.args, [
    ...["buildx", "build", "--tag=shop-web", "--file=/shop/web/docker/release"],
    ...["--build-arg=A=$1 2", "--build-arg=SET=yes"],
    ...['--secret="id=npm","env=SKEIN_BUILD_SECRET_0"', "--add-host=mirror:10.0.0.9"],
    ...["--ulimit=nofile=64:64", "--load=true"],
    ...["--build-context=base=docker-image://shop-base", "/shop/web"],
  ]);
  t.match(app?.variables, { SKEIN_BUILD_SECRET_0: "hush" });
  t.throws(() => calls(false), /`additional_contexts`.*buildx/);
});

t.test(
  "a build context is relative to its file, and survives an override without one",
  async (t) => {
    const files: Record<string, string> = {
      "sub/a.yaml": "services: {a: {build: ./a}, b: {build: {}}, c: {build: 'git@example.com:c'}}",
      "sub/b.yaml": "services: {a: {build: {target: test}}}",
    };
    const { builds } = parseValid("include: [{path: [sub/a.yaml, sub/b.yaml]}]", {
      readFile: (path) => files[path],
    });
    t.strictSame(
      builds?.map(({ keys }) => [keys.context, keys.target]),
      [
        ["sub/a", "test"],
        ["sub", undefined],
        ["git@example.com:c", undefined],
      ],
    );
  },
);

t.test("an invalid build is rejected", async (t) => {
  for (const [lines, problem] of [
    ["build: {dockerfile: a, dockerfile_inline: b}", "has both"],
    ["build: {secrets: [none]}", "no value for the secret `none`"],
    ["build: {additional_contexts: [a=service:db]}", "`service:db` does not refer to a service"],
    ["build: {additional_contexts: [a=service:web]}", "depend on each other's images"],
    ["build: {tags: [--push]}", "is not a valid image tag"],
    ["platform: linux/arm64\nbuild: {platforms: [linux/amd64]}", "one of `build.platforms`"],
  ] as const) {
    t.match(findProblems(webFile(lines)).join(), problem);
  }
});

t.test("pull policies map to refresh intervals, and the default is not stored", async (t) => {
  const seconds = (policy: string) =>
    Number(refreshAfterMs(web(`pull_policy: ${policy}`).template.pullPolicy)) / 1_000;
  t.strictSame(
    ["always", "weekly", "every_1d2h", "refresh\npull_refresh_after: 2m"].map(seconds),
    [0, 604_800, 93_600, 120],
  );
  t.strictSame(web("pull_policy: if_not_present"), web(""));
});
