/**
 * Parses the targets of `ringlet bench --against`.
 *
 * Invariant: a password appears only in a Redis target's `address`, never in a label or a message.
 */
import { InputError } from '../../terminal/exit.ts';
import type { RedisAddress } from './redis-url.ts';
import { parseRedisUrl } from './redis-url.ts';
import type { WorkloadSettings } from './ycsb/settings.ts';

export type TargetAddress = {
  readonly label: string;
  /** The argument of `--against` without its credentials. */
  readonly text: string;
} & (
  | { readonly kind: 'sqlite' | 'dynamodb' }
  | { readonly kind: 'redis'; readonly address: RedisAddress }
);

/** @throws {InputError} if a target is invalid, is given twice or cannot run the workload */
export function parseTargets(
  texts: readonly string[],
  { workload }: { readonly workload: WorkloadSettings },
): TargetAddress[] {
  const targets = texts.map((text) => parseTarget(text.trim()));
  for (const [index, { kind, label }] of targets.entries()) {
    if (targets.findIndex((other) => other.label === label) < index) {
      throw new InputError(`--against names ${label} twice. Give each target once.`);
    }
    if (kind === 'dynamodb' && workload.proportions.SCAN > 0) {
      throw new InputError(
        `${label} cannot run this workload, because DynamoDB cannot scan a table in key order. Choose a workload without scans.`,
      );
    }
  }
  return targets;
}

function parseTarget(text: string): TargetAddress {
  if (text.toLowerCase() === 'sqlite') return { kind: 'sqlite', label: 'SQLite', text: 'sqlite' };
  if (/^(unix|(redis|valkey)s?[+-]\w+):|^(redis:\/\/)?\/.*\.sock(\?|$)/i.test(text)) {
    throw new InputError(
      '--against does not support Unix sockets, Redis Sentinel or Redis Cluster. Pass the TCP address of a primary, as in redis://HOST:PORT, or rediss://HOST:PORT for TLS.',
    );
  }
  if (/^(redis|valkey)s?:/i.test(text)) return parseRedis(text);
  if (/^https?:/i.test(text) && URL.canParse(text)) return parseDynamoDb(new URL(text));
  // Only a plain word or address is quoted, because any other text might contain a password.
  const subject = /^[\w.-]{1,40}(:\d{1,5})?$/.test(text) ? `"${text}"` : 'the target';
  throw new InputError(
    `--against does not recognize ${subject}. Pass sqlite, a Redis URL such as redis://localhost:6379, or a DynamoDB endpoint such as http://localhost:8000. Percent-encode special characters in a password.`,
  );
}

function parseRedis(url: string): TargetAddress {
  const address = parseRedisUrl(url);
  const { host, port, database, isTls } = address;
  const place = `${host.includes(':') ? `[${host}]` : host}:${port}${database === 0 ? '' : `/${database}`}`;
  const text = `${isTls ? 'rediss' : 'redis'}://${place}`;
  return { kind: 'redis', label: `Redis ${place}`, text, address };
}

function parseDynamoDb(url: URL): TargetAddress {
  if (url.href !== `${url.origin}/`) {
    throw new InputError(
      '--against expects a DynamoDB endpoint without a path or credentials, such as http://localhost:8000. The benchmark creates its own table, and reads credentials from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.',
    );
  }
  return { kind: 'dynamodb', label: `DynamoDB ${url.host}`, text: url.origin };
}
