/**
 * Parses a Redis URL. The `URL` class does not fit, because it rejects a port or password without a
 * host, and does not distinguish `USER:@HOST` from `PASSWORD@HOST`.
 *
 * Invariant: no error message quotes any part of the URL, because it might be part of a password.
 */
import { isIPv6 } from 'node:net';
import { InputError } from '../../terminal/exit.ts';

export interface RedisAddress {
  readonly host: string;
  readonly port: number;
  readonly isTls: boolean;
  readonly username: string;
  readonly password: string;
  readonly database: number;
}

const PORT_DEFAULT = 6379;

const URL_PATTERN =
  /^(?:redis|valkey)(?<tls>s)?:\/\/(?:(?<userInfo>[^/?#]*)@)?(?:\[(?<ipv6>[\da-f:.]+)\]|(?<name>[\w.-]*))(?::(?<port>\d*))?(?:\/(?<path>\d*))?(?:\?(?<query>[^#]*))?$/i;

/** @throws {InputError} if the URL is malformed or ambiguous, or has an unsupported parameter */
export function parseRedisUrl(text: string): RedisAddress {
  const parts = URL_PATTERN.exec(text)?.groups;
  if (parts === undefined) throw malformed();
  const { tls, userInfo = '', ipv6, name, path = '', query = '' } = parts;
  if (ipv6 !== undefined && !isIPv6(ipv6)) throw malformed();
  const port = Number(parts.port || PORT_DEFAULT);
  if (port < 1 || port > 65_535) throw invalid('with a port from 1 to 65535.');

  const [first = '', ...rest] = userInfo.split(':').map(decode);
  // As in redis-cli, redis://SECRET@HOST has a password and no user.
  const hasUser = rest.length > 0 || /(^|&)password=/.test(query);
  const values = {
    username: hasUser ? first : '',
    password: hasUser ? rest.join(':') : first,
    db: path,
  };
  // Some clients read a plus sign as a space, and others do not.
  if (query.includes('+')) throw invalid('without + in its query. Write %2B, or %20 for a space.');
  for (const pair of query.split('&').filter(Boolean)) {
    const match = /^(username|password|db)=(.*)$/s.exec(pair);
    if (match === null) {
      throw invalid(
        'with no query parameters other than db, username and password. Use rediss:// for TLS, and percent-encode special characters in the password.',
      );
    }
    const [key, value] = [match[1] as keyof typeof values, decode(match[2]!)];
    if (values[key] !== '' && values[key] !== value) throw invalid(`with only one ${key}.`);
    values[key] = value;
  }
  const { username, password, db } = values;
  if (!/^\d{0,9}$/.test(db)) throw malformed();
  const host = (ipv6 || name || 'localhost').toLowerCase();
  return { host, port, isTls: tls !== undefined, username, password, database: Number(db) };
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw malformed();
  }
}

function malformed(): InputError {
  return new InputError(
    '--against does not recognize the target as a Redis URL. Use the form redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE], where DATABASE is a number and an IPv6 address is in brackets. Percent-encode special characters in the password as UTF-8.',
  );
}

function invalid(expectation: string): InputError {
  return new InputError(`--against expects a Redis URL ${expectation}`);
}
