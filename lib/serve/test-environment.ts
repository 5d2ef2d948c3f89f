/**
 * The environment variables by which clients find the server of `ringlet/testing`.
 *
 * Invariant: a client that goes to AWS in spite of them is refused there. Old releases of the SDK do
 * not know the variable for the address, and would write to real tables with the keys of whoever runs
 * the tests. So no way is left by which an SDK finds other keys.
 */
import os from 'node:os';

type Environment = Record<string, string | undefined>;

/** Where the SDK would find other credentials, or reasons to pass over the address. */
const removedNames = [
  'AWS_PROFILE',
  'AWS_DEFAULT_PROFILE',
  'AWS_SESSION_TOKEN',
  'AWS_SECURITY_TOKEN',
  'AWS_CREDENTIAL_EXPIRATION',
  'AWS_CREDENTIAL_SCOPE',
  'AWS_CONTAINER_CREDENTIALS_RELATIVE_URI',
  'AWS_CONTAINER_CREDENTIALS_FULL_URI',
  'AWS_CONTAINER_AUTHORIZATION_TOKEN',
  'AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE',
  'AWS_WEB_IDENTITY_TOKEN_FILE',
  'AWS_ROLE_ARN',
  'AWS_ROLE_SESSION_NAME',
  'AWS_IGNORE_CONFIGURED_ENDPOINT_URLS',
  'AWS_USE_FIPS_ENDPOINT',
  'AWS_USE_DUALSTACK_ENDPOINT',
] as const;

const testCredentials = {
  AWS_ACCESS_KEY_ID: 'test',
  AWS_SECRET_ACCESS_KEY: 'test',
  // Files that exist and hold nothing: an SDK may insist on reading them.
  AWS_SHARED_CREDENTIALS_FILE: os.devNull,
  AWS_CONFIG_FILE: os.devNull,
  AWS_EC2_METADATA_DISABLED: 'true',
} as const;

/**
 * Names the process that has set the addresses, and which. Programs that tests start inherit them, and Vitest may load
 * this module once more in the same thread.
 */
const MARK = 'RINGLET_TESTING';

/** {@link MARK} of `ringlet try`, whose server tests may replace by one of their own. */
export const TRY_MARK = 'try';

const addressNames = [
  'AWS_ENDPOINT_URL_DYNAMODB',
  'AWS_ENDPOINT_URL_DYNAMODB_STREAMS',
  'REDIS_URL',
] as const;

/** Forgets where clients would go. */
export function clearAddresses(env: Environment): void {
  for (const name of [MARK, ...addressNames]) delete env[name];
}

/** The addresses of DynamoDB's API and of Redis that requests shall go to; none if nobody leads them. */
export function markedServers(env: Environment): readonly string[] {
  return env[MARK]?.split(' ').slice(1) ?? [];
}

interface Addresses {
  readonly url: string;
  readonly redisUrl: string;
}

/**
 * Leads clients to the server. Where somebody has set an address before, tests go there on purpose, and
 * with credentials of their own.
 *
 * @param thread A name for the thread that has the server, without spaces.
 * @returns the variables that somebody else has set
 */
export function redirectClients(
  env: Environment,
  { url, redisUrl }: Addresses,
  thread: string,
): readonly string[] {
  const [marker, ...marked] = (env[MARK] ?? '').split(' ');
  const isMarked = (name: string) => marked.includes(env[name] ?? '');
  // An empty variable is none: the SDK would go to AWS.
  const isReplaced = marker === thread || marker === TRY_MARK;
  const given = addressNames.filter((name) => env[name] && !(isMarked(name) && isReplaced));
  if (!given.includes('AWS_ENDPOINT_URL_DYNAMODB')) {
    env.AWS_ENDPOINT_URL_DYNAMODB = url;
    for (const name of removedNames) delete env[name];
    Object.assign(env, testCredentials);
  }
  if (!given.includes('AWS_ENDPOINT_URL_DYNAMODB_STREAMS')) {
    // Without it the SDK's client for streams would ask the service itself.
    env.AWS_ENDPOINT_URL_DYNAMODB_STREAMS = env.AWS_ENDPOINT_URL_DYNAMODB;
  }
  if (!given.includes('REDIS_URL')) env.REDIS_URL = redisUrl;
  env.AWS_REGION ||= 'local';
  // For boto3, which does not know the other one.
  env.AWS_DEFAULT_REGION ||= env.AWS_REGION;
  env.AWS_ACCESS_KEY_ID ||= 'test';
  env.AWS_SECRET_ACCESS_KEY ||= 'test';
  if (!given.some(isMarked)) env[MARK] = [thread, url, redisUrl].join(' ');
  return given.filter((name) => !isMarked(name));
}
