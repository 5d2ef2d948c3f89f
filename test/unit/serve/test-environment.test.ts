/** The endpoints and credentials that the clients of a test find in the environment. */
import os from 'node:os';
import test from 'ava';
import { redirectClients } from '../../../lib/testing/serve/test-environment.ts';

const server = { url: 'http://127.0.0.1:1', redisUrl: 'redis://127.0.0.1:2' };
const led = {
  AWS_ENDPOINT_URL_DYNAMODB: server.url,
  AWS_ENDPOINT_URL_DYNAMODB_STREAMS: server.url,
  REDIS_URL: server.redisUrl,
  AWS_REGION: 'local',
  AWS_DEFAULT_REGION: 'local',
  AWS_ACCESS_KEY_ID: 'test',
  AWS_SECRET_ACCESS_KEY: 'test',
  AWS_SHARED_CREDENTIALS_FILE: os.devNull,
  AWS_CONFIG_FILE: os.devNull,
  AWS_EC2_METADATA_DISABLED: 'true',
  RINGLET_TESTING: '1.0 http://127.0.0.1:1 redis://127.0.0.1:2',
};

test('ringlet/testing points clients at the test server, and replaces real credentials with dummy ones', (t) => {
  const env = {
    HOME: '/users/ann',
    AWS_REGION: 'eu-west-1',
    AWS_ACCESS_KEY_ID: 'real',
    AWS_SECRET_ACCESS_KEY: 'real',
    AWS_SESSION_TOKEN: 'real',
    AWS_PROFILE: 'production',
    AWS_SHARED_CREDENTIALS_FILE: '/users/ann/credentials',
    AWS_CONTAINER_CREDENTIALS_FULL_URI: 'http://127.0.0.1:3',
    AWS_WEB_IDENTITY_TOKEN_FILE: '/token',
    AWS_ROLE_ARN: 'arn:aws:iam::1:role/real',
    AWS_IGNORE_CONFIGURED_ENDPOINT_URLS: 'true',
    AWS_USE_FIPS_ENDPOINT: 'true',
    // SDKs treat an empty endpoint as unset.
    AWS_ENDPOINT_URL_DYNAMODB: '',
    REDIS_URL: '',
  };
  const region = { AWS_REGION: 'eu-west-1', AWS_DEFAULT_REGION: 'eu-west-1' };
  t.deepEqual(redirectClients(env, server, '1.0'), []);
  t.deepEqual(env as object, { ...led, HOME: '/users/ann', ...region });
});

test('an endpoint that was already set is kept, along with its credentials', (t) => {
  const given = {
    AWS_ENDPOINT_URL_DYNAMODB: 'http://127.0.0.1:3',
    AWS_ACCESS_KEY_ID: 'real',
    AWS_PROFILE: 'staging',
  };
  const env: Record<string, string> = { ...given };
  t.deepEqual(redirectClients(env, server, '1.0'), ['AWS_ENDPOINT_URL_DYNAMODB']);
  t.like(env, { ...given, REDIS_URL: server.redisUrl });
  t.is(env.AWS_ENDPOINT_URL_DYNAMODB_STREAMS, given.AWS_ENDPOINT_URL_DYNAMODB);
  const cache = { REDIS_URL: 'redis://cache' };
  t.deepEqual(redirectClients(cache, server, '1.0'), ['REDIS_URL']);
  t.like(cache, { ...led, ...cache });
});

test('a child process of a test uses the same server as the test', (t) => {
  const env: Record<string, string> = {};
  redirectClients(env, server, '1.0');
  const before = { ...env };
  const other = { url: 'http://127.0.0.1:4', redisUrl: 'redis://127.0.0.1:5' };
  t.deepEqual(redirectClients(env, other, '2.0'), []);
  t.deepEqual(env, before);
  // The same thread now has a new server, so its earlier settings are outdated.
  t.deepEqual(redirectClients(env, other, '1.0'), []);
  t.like(env, { AWS_ENDPOINT_URL_DYNAMODB: other.url, REDIS_URL: other.redisUrl });
});
