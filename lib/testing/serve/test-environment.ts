/**
 * Sets the environment variables through which clients find the server of `ringlet/testing` or
 * `ringlet try`.
 *
 * Invariant: AWS rejects any client that reaches it despite these variables. Old SDK releases
 * ignore the endpoint variable, and would write to real tables with the developer's credentials.
 * Every other source of credentials is therefore removed from the environment.
 */
import os from 'node:os';

type Environment = Record<string, string | undefined>;

/**
 * Variables through which the SDK could find real credentials, or that would make it ignore the
 * endpoint.
 */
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
  // The null device acts as an empty file, because an SDK may insist on reading these files.
  AWS_SHARED_CREDENTIALS_FILE: os.devNull,
  AWS_CONFIG_FILE: os.devNull,
  AWS_EC2_METADATA_DISABLED: 'true',
} as const;

/**
 * The marker variable, which records who set the endpoint variables and to which URLs. It is needed
 * because child processes of tests inherit them, and Vitest may load this module again in the same
 * thread.
 */
const MARK = 'RINGLET_TESTING';

/**
 * The name with which `ringlet try` records in {@link MARK} that it has set the endpoint variables.
 * A test process may override those variables to point to its own server.
 */
export const TRY_MARK = 'try';

const addressNames = [
  'AWS_ENDPOINT_URL_DYNAMODB',
  'AWS_ENDPOINT_URL_DYNAMODB_STREAMS',
  'REDIS_URL',
] as const;

/** Removes the endpoint variables and their marker from an environment. */
export function clearAddresses(env: Environment): void {
  for (const name of [MARK, ...addressNames]) delete env[name];
}

/**
 * Returns the URLs of the DynamoDB and Redis test servers, or an empty array if the environment
 * names no test server.
 */
export function markedServers(env: Environment): readonly string[] {
  return env[MARK]?.split(' ').slice(1) ?? [];
}

interface Addresses {
  readonly url: string;
  readonly redisUrl: string;
}

/**
 * Points clients at the server. An endpoint variable that the user has already set is assumed to be
 * intentional, and is kept along with its credentials.
 * @param thread A name without spaces for the thread that owns the server.
 * @returns the names of the endpoint variables that the user has set
 */
export function redirectClients(
  env: Environment,
  { url, redisUrl }: Addresses,
  thread: string,
): readonly string[] {
  const [marker, ...marked] = (env[MARK] ?? '').split(' ');
  const isMarked = (name: string) => marked.includes(env[name] ?? '');
  // Endpoint variables are overridden if this thread or `ringlet try` set them. An empty variable
  // counts as unset, because the SDK would connect to AWS if it were kept.
  const isReplaced = marker === thread || marker === TRY_MARK;
  const given = addressNames.filter((name) => env[name] && !(isMarked(name) && isReplaced));
  if (!given.includes('AWS_ENDPOINT_URL_DYNAMODB')) {
    env.AWS_ENDPOINT_URL_DYNAMODB = url;
    for (const name of removedNames) delete env[name];
    Object.assign(env, testCredentials);
  }
  if (!given.includes('AWS_ENDPOINT_URL_DYNAMODB_STREAMS')) {
    // Without this variable, the SDK's Streams client would connect to AWS.
    env.AWS_ENDPOINT_URL_DYNAMODB_STREAMS = env.AWS_ENDPOINT_URL_DYNAMODB;
  }
  if (!given.includes('REDIS_URL')) env.REDIS_URL = redisUrl;
  env.AWS_REGION ||= 'local';
  // boto3 reads this variable instead of `AWS_REGION`.
  env.AWS_DEFAULT_REGION ||= env.AWS_REGION;
  env.AWS_ACCESS_KEY_ID ||= 'test';
  env.AWS_SECRET_ACCESS_KEY ||= 'test';
  if (!given.some(isMarked)) env[MARK] = [thread, url, redisUrl].join(' ');
  return given.filter((name) => !isMarked(name));
}
