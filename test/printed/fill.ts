// Turns a printed command into runnable lines by substituting its placeholders.

import type { PrintedCommand } from "./find.ts";

/** A substitution. `where` must match the command followed by ` @FILE`. The first match wins. */
type Substitution = readonly [hole: RegExp, value: string, where?: RegExp];

const jobCommands = /^skein (?:job|cron) |run-jobs/;

/**
 * Values for a message's interpolations, by their source code. A `key` includes the namespace and a
 * `name` does not, so a hint that gives only a service's name fails.
 */
const holes: readonly Substitution[] = [
  [/^(?:reasons|processNote|lines|lines\.join.*)$/, ""],
  [/^key$/, "tls", /^skein secret set /],
  [/^ownSocket$/, "/run/stage/n1/skein.sock"],
  [/^replicas$/, "1"],
  [/^counts$/, "web=2", /^skein scale /],
  [/^keepLiteral/, "90d"],
  [/^mtu$/, "1280"],
  [/^context$/, "prod", /^skein ctx use /],
  [/^verb$/, "stop|start|restart", /did-you-mean/],
  [/^revision$/, "1", /@src\/ui\/model/],
  [/^(?:revision|release|further|(?:current|further|target)\.number)$/, "1", /^skein rollback /],
  [/^id$/, "shop/web", /@src\/ui\/model/],
  [/^ids$/, "3f2a…", /^skein token revoke /],
  [/^valueCommands/, "secret|config-file"],
  [/(?:^|\.)namespace$|^only$|^project$/, "shop"],
  [/^(?:key|service)$/, "shop/backup", jobCommands],
  [
    /(?:^|\.)key$|^(?:keyOf|serviceKeyOf)\(|^(?:from|backend|use)\.service$|^(?:owner|existing|writer)$/,
    "shop/web",
  ],
  [/^service$/, "shop/web", /deploy\/rollout\.ts|load-dump\.ts/],
  [/^migration$/, "shop/web", /fsm\/apply-services\.ts/],
  [/^(?:old|services|shown)\.join/, "shop/web shop/db", /discovery-notices\.ts|orphan-warning\.ts/],
  [/^(?:target|node)$/, "n3", /^skein volume copy /],
  [/(?:^|\.)node$/, "n2"],
  [/(?:^|\.)writerNode$/, "n3"],
  [/^from$/, "n2", /^skein volume copy /],
  [/^(?:target|source\.node|to\.name)$/, "n2", /^skein volume (?:export|import) /],
  [/^(?:target|to)$/, "shop", /^skein up -n /],
  [/^(?:file|sourceFile|targetFile)$/, "shop_data.tgz", /^skein volume (?:export|import) /],
  [/^volume$/, "shop_data"],
  [/^(?:from|to)$/, "shop_data", /describe-abandoned-data\.ts/],
  [/(?:^|\.)name$|^shown$/, "n3", /^skein node /],
  [/^clients\.join/, "shop/web", /^skein stop /],
  [/^name$|^volumes\.join/, "shop_data", /^skein volume /],
  [/name$|^secret|^chain$/, "tls", /^skein (?:secret|config-file|«valueCommands)/],
  [/name$|^registry/, "registry.example.com", /^skein registry /],
  [/^name$|^expected$/, "prod", /^skein (?:ctx|cluster-name) /],
  [/^args\.join/, "10.0.0.1 -n shop", /^skein ctx add /],
  [/^name$/, "backup", /^skein job runs? .*(?:rollout-failures|log-sources|deploy\.ts)/],
  [/(?:^|\.)name$|^service$/, "web"],
  [/^host\.slice/, "db"],
  [/^host$/, "shop.localhost"],
  [/^version$/, "0.2.0"],
  [/^created\.token$/, "skein1_…"],
  [/^image$|^withoutPin/, "example/web:1"],
  [/(?:proxySocket|socketPath)$/, "/run/stage/n7/proxy.sock"],
  [/^text$/, "skein1_…", /^SKEIN_TOKEN=/],
  [/^address$/, "10.0.0.1:7946"],
  [/^number$/, "3"],
  [/^maxVoters$/, "1"],
  [/^shellQuoteIfNeeded\(path\)$/, "key.pem", /^chmod /],
  [/^shellQuoteIfNeeded\(label\)$/, "disk=ssd"],
  [/^directory$/, "data"],
  [/^daemonUid/, "0"],
  [/^chain$/, "inet filter input"],
  [/^match\.nft$/, "iifname docker0 ip daddr 198.18.0.0/15"],
  [/^match\.iptables$/, "INPUT -i docker0 -d 198.18.0.0/15"],
  [/repository\)$/, "/run/stage/off-site", /^skein owner set /],
  [/name\)$/, "old.example.com", /^skein owner release /],
  [/^published$/, "9100", /^skein owner /],
  [/^portRange$/, "8080"],
  [/^protocol$/, "tcp", /blocked-ports\.ts|^skein owner /],
  [/^bridge$/, "docker0"],
  [/^range$/, "198.18.0.0/15"],
  [/^route$/, "ip route replace local 198.18.0.0/15 dev lo src 127.0.0.1"],
];

/** Values for the uppercase placeholders that a reader fills in. */
const blanks: readonly Substitution[] = [
  [/\bINTERFACE\b/, "eth0"],
  [/^NAME$/, "shop/backup", /^skein job run @src/],
  [/^(?:NAME|SERVICE|JOB)$/, "backup", jobCommands],
  [/^PHRASE_FILE$/, "phrase.txt"],
  [/^NAME$/, "cluster-backup", /^skein backup /],
  [/^URL$/, "/run/stage/off-site", /^skein (?:backup|restore) /],
  [/^NAME$/, "shop", /-n NAME|^skein ns /],
  [/^NAME$/, "index.html", /DIR\/NAME/],
  [/^NAME$/, "prod", /^skein ctx /],
  [/^NAME$/, "once", /^skein run /],
  [/^NAME$/, "fresh", / create NAME/],
  [/^NAME$/, "n3", /^skein node /],
  [/^NAME$/, "tls", /^skein (?:secret|config-file) /],
  [/^SERVICE$/, "shop/web", /@src/],
  [/^(?:NAME|SERVICE)$/, "web"],
  [/^(?:NAMESPACE|PROJECT|STACK)$/, "shop"],
  [/^(?:NODE|MACHINE)$/, "n2", /^skein volume rm /],
  [/^(?:NODE|MACHINE)$/, "n3"],
  [/^NEW$/, "n7"],
  [/^VOLUME$/, "shop_data"],
  [/^BASE$/, "compose", /BASE\.yaml/],
  [/^BASE$/, "stack"],
  [/^FILE$/, "data.tgz", /^skein volume /],
  [/^FILE$/, "debug.tar.gz", /^skein debug /],
  [/^FILE$/, "cluster.json", /^skein (?:backup|restore) /],
  [/^FILE$/, "compose.yaml", /-f FILE/],
  [/^FILE$/, "prod.token", /^skein ctx add /],
  [/^FILE$/, "copy", /> FILE/],
  [/^FILE$/, "key.pem"],
  [/^IMAGE$/, "example/web:1"],
  [/^(?:COMMAND|ARGS)$/, "date"],
  [/^TASK$/, "web.1"],
  [/^PAIRS$/, "web=2"],
  [/^LABEL$/, "zone=b"],
  [/^KEY$/, "disk"],
  [/^ROLE$/, "deploy"],
  [/^CIDR$/, "10.0.0.0/8"],
  [/^SIGNAL$/, "HUP"],
  [/^DIR$/, "monitoring", /^skein prometheus /],
  [/^DIR$/, "/www"],
  [/^FROM$/, "html"],
  [/^TO$/, "data"],
  [/^PATH$/, "/www/index.html", /^skein exec /],
  [/^N$/, "1", /--to N/],
  [/^REGISTRY$/, "registry.example.com"],
  [/^HOST$/, "shop.localhost"],
  [/^PATH$/, "index.html"],
  [/^URL$/, "https://shop.localhost/"],
  [/^ADDR(?:ESS)?$/, "10.0.0.1:7946"],
  [/^TOKEN$/, "skein1_…"],
  [/^ID$/, "3f2a…"],
  [/^N$/, "2"],
  [/^PRESET$/, "lan"],
  [/^PROGRAM$/, "/run/stage/shop/hook"],
  [/^(?:INPUT|ACCEPT)$/, "$&", /^(?:sudo )?iptables /],
];

/** Arguments to append if a sentence only names a command or flag. */
const suffixes: readonly (readonly [end: RegExp, rest: string])[] = [
  [
    /^skein (?:why|inspect|describe|history|rollback|rm|rollout \w+|logs|stop|start|restart)$/,
    "SERVICE",
  ],
  [
    /^skein (?:job runs?|cron (?:suspend|resume)|node (?:drain|resume|inspect|rm|rm --force))$/,
    "NAME",
  ],
  [/^skein (?:secret|config-file|registry|volume|image|certificate|node|ns|token)$/, "ls"],
  [/^skein (?:secret|config-file) set$/, "NAME FILE"],
  [/^skein backup$/, "FILE --passphrase-file PHRASE_FILE"],
  [/^skein backup FILE$/, "--passphrase-file PHRASE_FILE"],
  [/^skein restore$/, "FILE"],
  [/^skein volume (?:export|import)$/, "VOLUME FILE"],
  [/^skein volume (?:rm|inspect)$/, "VOLUME"],
  [/^skein volume copy$/, "VOLUME --to NODE"],
  [/^skein node label$/, "n2 disk=ssd zone=b"],
  [/^skein export$/, "NAMESPACE"],
  [/^skein prometheus$/, "DIR"],
  [/^skein scale$/, "SERVICE=N"],
  [/^skein (?:exec|once)$/, "SERVICE COMMAND"],
  [/^skein run$/, "-d IMAGE"],
  [/^skein image push$/, "IMAGE"],
  [/^skein promote$/, "web --from staging --to prod"],
  [/^skein certificate renew$/, "HOST"],
  [/^skein queue apply$/, "3"],
  [/^skein why --at$/, "14:05 SERVICE"],
  [/ --join$/, "ADDRESS --token TOKEN"],
  [/ --trusted-proxy$/, "192.0.2.10"],
  [/ --proxy-workers$/, "N"],
];

/** Returns the lines that a reader would type. @throws if a placeholder is unknown */
export function fill({ text, file, isInSentence }: PrintedCommand): readonly string[] {
  const lookUp = (table: readonly Substitution[], name: string, word: string) => {
    const found = table.find(
      ([hole, , where]) => hole.test(word) && (where?.test(`${text} @${file}`) ?? true),
    );
    if (found !== undefined) return word.replace(/.+/, found[1]);
    throw new Error(`say what ${word} stands for, in \`${name}\` of test/printed/fill.ts`);
  };
  const filled = text.replace(/«(.*?)»/g, (_, code) => lookUp(holes, "holes", code));
  return expandVariants(filled.replace(/(?<=[A-Z])(?:…|\.{3})| …$/g, "")).map((line) => {
    const rest = isInSentence ? suffixes.find(([end]) => end.test(line)) : undefined;
    return (rest === undefined ? line : `${line} ${rest[1]}`).replace(
      /(?<=[ /=:.])(?:PHRASE_FILE|[A-Z]+)\b/g,
      (word) => lookUp(blanks, "blanks", word),
    );
  });
}

/** Expands `[optional]` parts and `one|other` choices. */
function expandVariants(line: string): readonly string[] {
  const [optional, inner] = / \[([^[\]]+)\]/.exec(line) ?? [];
  if (optional)
    return ["", ` ${inner}`].flatMap((each) => expandVariants(line.replace(optional, each)));
  const [choice] = /[\w-]+(?:\|[\w-]+)+/.exec(line) ?? [];
  return choice?.split("|").flatMap((each) => expandVariants(line.replace(choice, each))) ?? [line];
}
