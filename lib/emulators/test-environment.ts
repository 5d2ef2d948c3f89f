/**
 * Sets the environment variables through which clients find the server of `ringlet/testing` or
 * `ringlet try`.
 *
 * Invariant: AWS rejects any client that reaches it despite these variables. Old SDK releases
 * ignore the endpoint variable, and would write to real tables with the developer's credentials.
 * Every other source of credentials is therefore removed from the environment.
 */
import os from 'node:os';
import { type Addresses, type Environment, endpointsOf } from './endpoint-variables.ts';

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

/** Removes the marker from an environment, so that {@link redirectClients} replaces all its addresses. */
export function clearMarker(env: Environment): void {
  delete env[MARK];
}

/**
 * Returns the URLs of the DynamoDB and Redis test servers, or an empty array if the environment
 * names no test server.
 */
export function markedServers(env: Environment): readonly string[] {
  return env[MARK]?.split(' ').slice(1) ?? [];
}

/**
 * Points clients at the server, whatever addresses the environment had. The child process of a test
 * keeps the addresses that it has inherited from that test.
 *
 * @param thread A name without spaces for the thread that owns the server.
 * @param declared The variables that the application may load later, for example with dotenv.
 */
export function redirectClients(
  env: Environment,
  server: Addresses,
  thread: string,
  declared: Environment = {},
): void {
  const [marker] = env[MARK]?.split(' ') ?? [];
  const isInherited = marker !== undefined && marker !== thread && marker !== TRY_MARK;
  for (const [name, value] of Object.entries(endpointsOf({ ...declared, ...env }, server))) {
    // An empty variable counts as unset, because the SDK would connect to AWS if it were kept.
    if (!isInherited || !env[name]) env[name] = value;
  }
  env.AWS_REGION ||= 'local';
  // boto3 reads this variable instead of `AWS_REGION`.
  env.AWS_DEFAULT_REGION ||= env.AWS_REGION;
  for (const name of removedNames) delete env[name];
  Object.assign(env, testCredentials);
  if (!isInherited) env[MARK] = [thread, server.url, server.redisUrl].join(' ');
}
