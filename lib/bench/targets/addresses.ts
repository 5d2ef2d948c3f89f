/**
 * Parses the targets of `ringlet bench --against`.
 *
 * Invariant: a password appears only in a Redis target's `address`, never in a label or a message.
 */
import { InputError } from '../../terminal/exit.ts';
import type { BenchPlan } from '../plan.ts';
import type { RedisAddress } from './redis-connection.ts';

export type TargetAddress = {
  readonly label: string;
  /** The argument of `--against` without its credentials. */
  readonly text: string;
} & (
  | { readonly kind: 'sqlite' | 'dynamodb' }
  | { readonly kind: 'redis'; readonly address: RedisAddress }
);

const REDIS_PORT_DEFAULT = 6379;

/** @throws {InputError} if a target is invalid, is given twice or cannot run the workload */
export function parseTargets(
  texts: readonly string[],
  { workload }: Pick<BenchPlan, 'workload'>,
): TargetAddress[] {
  const targets = texts.map(parseTarget);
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
  const url = URL.canParse(text) ? new URL(text) : null;
  if (url !== null && url.hostname !== '') {
    if (/^rediss?:$/.test(url.protocol)) return parseRedis(url);
    if (/^https?:$/.test(url.protocol)) return parseDynamoDb(url);
  }
  // Only a plain word or address is quoted, because any other text might contain a password.
  const subject = /^[\w.-]{1,40}(:\d{1,5})?$/.test(text) ? `"${text}"` : 'the target';
  throw new InputError(
    `--against does not recognize ${subject}. Pass sqlite, a Redis URL such as redis://localhost:6379, or a DynamoDB endpoint such as http://localhost:8000. Percent-encode special characters in a password.`,
  );
}

function parseRedis(url: URL): TargetAddress {
  const invalid = new InputError(
    '--against expects a Redis URL of the form redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE], where DATABASE is a number. Percent-encode special characters in the password.',
  );
  if (!/^(\/\d{0,9})?$/.test(url.pathname) || url.search !== '' || url.hash !== '') throw invalid;
  const decode = (text: string) => {
    try {
      return decodeURIComponent(text);
    } catch {
      throw invalid;
    }
  };
  // As in redis-cli, a URL of the form redis://SECRET@HOST has a password and no user.
  const [username, password] =
    url.password === '' ? ['', url.username] : [url.username, url.password];
  const address = {
    host: url.hostname.replace(/^\[|\]$/g, ''),
    port: url.port === '' ? REDIS_PORT_DEFAULT : Number(url.port),
    isTls: url.protocol === 'rediss:',
    username: decode(username),
    password: decode(password),
    database: Number(url.pathname.slice(1)),
  };
  const place = `${url.hostname}:${address.port}${address.database === 0 ? '' : `/${address.database}`}`;
  return { kind: 'redis', label: `Redis ${place}`, text: `${url.protocol}//${place}`, address };
}

function parseDynamoDb(url: URL): TargetAddress {
  if (url.href !== `${url.origin}/`) {
    throw new InputError(
      '--against expects a DynamoDB endpoint without a path or credentials, such as http://localhost:8000. The benchmark creates its own table, and reads credentials from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.',
    );
  }
  return { kind: 'dynamodb', label: `DynamoDB ${url.host}`, text: url.origin };
}
