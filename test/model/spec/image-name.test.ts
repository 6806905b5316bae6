import t from "tap";
import { isImageName, lowerCaseImageName } from "../../../src/model/spec/images/image-name.ts";

const sha256 = `sha256:${"a".repeat(64)}`;

t.test("an image name", async (t) => {
  t.test("is accepted if it is a valid reference", async (t) => {
    const names = [
      "web",
      "web:1.2-RC_1",
      `web@${sha256}`,
      "team/my_app__x.y--z:1",
      "localhost/web",
      "localhost:5000/web",
      "Registry:5000/team/web:1",
      "registry.example.com/team/web",
      `Registry.example.com:443/a/b/c:v1@${sha256}`,
    ];
    for (const name of names) t.equal(isImageName(name), true, name);
  });

  t.test("is rejected if no registry could serve it", async (t) => {
    const names = [
      "UPPER/img:1",
      "example.com/Team/web",
      "web:",
      "web:-1",
      "a..b",
      "a___b",
      "-a.example.com/web",
      "a..example.com/web",
      "web@sha256:abcdef",
      `web@sha256:${"a".repeat(32)}`,
      "a//b",
      "a b",
      "https://example.com/web",
      "a".repeat(1_025),
    ];
    for (const name of names) t.equal(isImageName(name), false, name);
  });

  t.test("is corrected if only its case is wrong", async (t) => {
    t.equal(lowerCaseImageName("UPPER/img:RC1"), "upper/img:RC1");
    t.equal(lowerCaseImageName(`Web:RC1@${sha256}`), `web:RC1@${sha256}`);
    t.equal(lowerCaseImageName("example.com:5000/Web"), "example.com:5000/web");
    t.equal(lowerCaseImageName("A b"), undefined);
    t.equal(lowerCaseImageName("web"), undefined);
  });
});
