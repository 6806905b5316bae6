import t from "tap";
import { withSecretsHidden, withSecretsRestored } from "../../../src/api/views/hide-secrets.ts";
import { maskSecretVariable } from "../../../src/api/views/secret-heuristics.ts";
import { mask } from "../../../src/model/reasons/mask.ts";
import { serviceSpec, template } from "../../builders.ts";
import { put, stateAfter } from "../../model/state/states.ts";

t.test("a variable is masked if its name suggests a secret", async (t) => {
  const hidden = (names: string) =>
    names
      .split(" ")
      .filter((name) => maskSecretVariable(name, "x") === mask)
      .join(" ");
  const secret =
    "PGPASSWORD DB_PASS MYSQL_PWD SECRET_KEY_BASE apiKey db.password2 TS_AUTHKEY AUTH_SALT";
  t.equal(hidden(secret), secret);
  t.equal(
    hidden("PATH DB_PASSWORD_FILE KEYCLOAK_URL PASSIVE_PORT AUTH_URL PUBLIC_KEY TOKENIZER"),
    "",
  );
  t.equal(maskSecretVariable("ALLOW_EMPTY_PASSWORD", "yes"), "yes");
});

t.test("a part of a value is masked if it looks like a secret", async (t) => {
  for (const marked of [
    "postgres://app:«p@ss/w»@db:5432/app",
    "redis://:«123»@cache",
    "app:«pw»@tcp(db:3306)/app",
    "Server=db;Password=«pw»;Port=1",
    "http://a.test/?token=«t»&page=1",
    '{"password": «"a b"», "user": "app"}',
    "Authorization: Bearer «abcdefghijklmnop»",
    "«-----BEGIN EC PRIVATE KEY-----\nabc»",
    "admin:«$apr1$abcdefgh$abcdefghijklmnop»",
    "http://a.test:8080/@user",
    "ssh://git@a.test:22",
  ]) {
    t.equal(maskSecretVariable("A", marked.replace(/[«»]/g, "")), marked.replace(/«.*»/s, mask));
  }
});

t.test("resubmitting a masked spec restores its secrets, or is rejected", async (t) => {
  const environment = { DB_PASS: "s3cret", URL: "amqp://a:s3cret@mq" };
  const spec = serviceSpec({ template: template({ environment, command: ["--password=s3cret"] }) });
  const state = stateAfter(put(spec));
  const view = withSecretsHidden(spec);
  t.notMatch(JSON.stringify(view), "s3cret");
  const labels = { changed: "yes" };
  t.strictSame(withSecretsRestored([{ ...view, labels }], state), [{ ...spec, labels }]);
  const moved = template({ environment: { URL: `amqp://a:${mask}@elsewhere` } });
  for (const change of [{ name: "copy" }, { template: moved }]) {
    t.throws(
      () => withSecretsRestored([{ ...view, ...change }], state),
      /template\.environment\.\w+ of service .* skein export/,
    );
  }
});
