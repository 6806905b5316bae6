import t from "tap";
import { parseCredentials, redactCredentials } from "../../../src/features/backups/credentials.ts";

const pem = "-----BEGIN CERTIFICATE-----\nabc=\n-----END CERTIFICATE-----";

t.test("parseCredentials reads a password as people save it", async (t) => {
  for (const text of [
    "cGFzcw==",
    "\uFEFFcGFzcw==\r\n\r\n",
    "RESTIC_PASSWORD=cGFzcw==",
    "# shop\rRESTIC_PASSWORD=cGFzcw==\r",
    "RESTIC_PASSWORD\t=cGFzcw==",
    "# shop\r\n\r\nexport RESTIC_PASSWORD='cGFzcw==' # keep it\r\n",
    ' RESTIC_PASSWORD = "cGFzcw=="',
  ])
    t.strictSame(parseCredentials(text, "/mnt"), { RESTIC_PASSWORD: "cGFzcw==" });
  t.strictSame(
    parseCredentials(`CA_CERTIFICATE=${pem}\n${pem}\nRESTIC_PASSWORD=a#$b\nAWS_REGION=eu`, "/mnt"),
    {
      CA_CERTIFICATE: `${pem}\n${pem}`,
      RESTIC_PASSWORD: "a#$b",
      AWS_DEFAULT_REGION: "eu",
    },
  );
});

t.test("parseCredentials names what is wrong, and quotes no value", async (t) => {
  for (const [text, problem, address = "/mnt"] of [
    ["\n", "lacks RESTIC_PASSWORD"],
    ["hidden", "lacks AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", "s3:s3.example/bucket"],
    ["hidden", "lacks SSH_PRIVATE_KEY and SSH_HOST_KEY", "sftp:files.example:/backup"],
    ["RESTIC_PASSWORD_COMMAND=hidden", "unsupported key RESTIC_PASSWORD_COMMAND in line 1"],
    ["RESTIC_PASSWORD=a\n\nhidden==", "unknown key in line 3"],
    ["RESTIC_PASSWORD=a\nhidden", "no KEY=VALUE in line 2"],
    ["RESTIC_PASSWORD=a\nRESTIC_PASSWORD=hidden", "again in line 2"],
    ["RESTIC_PASSWORD: hidden", "no KEY=VALUE in line 1"],
    ['{"RESTIC_PASSWORD": "hidden"}', "no KEY=VALUE in line 1"],
    ["restic_password=hidden", "unsupported key restic_password"],
    ["PASSWORD=hidden", "unsupported key PASSWORD"],
    ["# RESTIC_PASSWORD=hidden", "lacks RESTIC_PASSWORD"],
    ["RESTIC_PASSWORD=hidden # checked", "may begin a comment"],
    ["RESTIC_PASSWORD=a\nCA_CERTIFICATE=./hidden.pem", "the PEM text itself"],
    ["hidden\0", "contains a NUL byte"],
  ] as const)
    t.throws(() => parseCredentials(text, address), new RegExp(`^(?!.*hidden).*${problem}`));
});

t.test("redactCredentials hides a value that contains another", async (t) => {
  t.equal(
    redactCredentials("bad key12", { RESTIC_PASSWORD: "key", AWS_ACCESS_KEY_ID: "key12" }),
    "bad ***",
  );
});
