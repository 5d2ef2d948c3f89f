/**
 * Recognizes the environment variables in which applications expect the address of DynamoDB or Redis.
 * Tests delete data, so none of these variables may keep pointing at a developer's real server.
 */
import fs from 'node:fs';
import path from 'node:path';
import { parseEnv } from 'node:util';

export type Environment = Record<string, string | undefined>;

export interface Addresses {
  readonly url: string;
  readonly redisUrl: string;
}

/** These variables are always set, because an application may otherwise fall back to a real server. */
const USUAL_NAMES: readonly string[] = [
  'AWS_ENDPOINT_URL_DYNAMODB',
  'AWS_ENDPOINT_URL_DYNAMODB_STREAMS',
  'DYNAMODB_ENDPOINT',
  'DYNAMODB_ENDPOINT_URL',
  'DYNAMODB_URL',
  'REDIS_URL',
  'REDIS_HOST',
  'REDIS_PORT',
];

/** Matches a name such as `CACHE_REDIS_HOST` or `DYNAMO_ENDPOINT`, and captures its service and its last word. */
const SERVICE_NAME =
  /(REDIS|VALKEY|DYNAMO(?:_?DB)?|(?<![A-Z])DDB)(?:\w*_)?(URL|URI|ENDPOINT|HOST|HOSTNAME|PORT|ADDR|ADDRESS|SERVER|SOCKET|SOCKET_PATH)$/i;

const DYNAMO_ENDPOINT_NAME = /^AWS_ENDPOINT_URL$|ENDPOINT\w*DYNAMO|DYNAMO\w*ENDPOINT/i;

/** Matches a Redis URL, and captures the number of its database. */
const REDIS_URL = /^(?:redis|valkey)s?(?:\+\w+)?:\/\/[^/]*(\/\d+)?/i;

/** Returns the values that point the usual variables, and those that an environment has, at a server. */
export function endpointsOf(env: Environment, server: Addresses): Record<string, string> {
  // A host and its port are replaced together, even if the environment has only one of them.
  const partners = Object.keys(env)
    .filter((name) => /_(?:HOST|PORT)$/.test(name))
    .flatMap((name) => ['HOST', 'PORT'].map((last) => name.slice(0, -4) + last));
  const endpoints: Record<string, string> = {};
  for (const name of [...USUAL_NAMES, ...Object.keys(env), ...partners]) {
    const value = endpointOf(name, env[name] ?? '', server);
    if (value !== null) endpoints[name] = value;
  }
  return endpoints;
}

/** Returns the new value of a variable, or `null` if it is not an address of either service. */
function endpointOf(name: string, value: string, { url, redisUrl }: Addresses): string | null {
  if (name === 'REDIS_URL') return redisUrl;
  const redis = REDIS_URL.exec(value);
  // Stores that share a server stay in separate databases.
  if (redis !== null) return redisUrl + (redis[1] ?? '');
  if (DYNAMO_ENDPOINT_NAME.test(name)) return url;
  const [, service, last] = SERVICE_NAME.exec(name.toUpperCase()) ?? [];
  if (service === undefined || last === undefined) return null;
  const isHttp = /^https?:/i.test(value);
  const isDynamo = service.startsWith('D');
  // An HTTP address is that of a console or a REST API, which the Redis server cannot stand in for.
  if (isHttp) return isDynamo ? url : null;
  const address = isDynamo ? url : redisUrl;
  // The server has no Unix socket. An empty variable counts as unset, and dotenv does not override it.
  if (last.startsWith('SOCKET')) return '';
  if (last.startsWith('ADDR') || last === 'SERVER') return new URL(address).host;
  if (last === 'PORT') return new URL(address).port;
  return last.startsWith('HOST') ? new URL(address).hostname : address;
}

/** Returns the variables of the `.env` files in a directory. Unreadable files are skipped. */
export function readEnvFiles(directory: string): Environment {
  const attempt = <T>(read: () => T): T | undefined => {
    try {
      return read();
    } catch {
      return undefined;
    }
  };
  const files = attempt(() => fs.readdirSync(directory))?.filter((name) =>
    /^\.env(?:\.|$)/.test(name),
  );
  // A secrets manager may provide such a file as a named pipe, whose read would block.
  const read = (file: string) =>
    fs.statSync(file).isFile() ? parseEnv(new TextDecoder().decode(fs.readFileSync(file))) : {};
  return Object.assign(
    {},
    ...(files ?? []).map((name) => attempt(() => read(path.join(directory, name)))),
  );
}
