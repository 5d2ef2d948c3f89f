/** The endpoints and credentials that the clients of a test find in the environment. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import test from 'ava';
import { readEnvFiles } from '../../../lib/emulators/endpoint-variables.ts';
import { redirectClients } from '../../../lib/emulators/test-environment.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

const server = { url: 'http://127.0.0.1:1', redisUrl: 'redis://127.0.0.1:2' };
const led = {
  AWS_ENDPOINT_URL_DYNAMODB: server.url,
  AWS_ENDPOINT_URL_DYNAMODB_STREAMS: server.url,
  DYNAMODB_ENDPOINT: server.url,
  DYNAMODB_ENDPOINT_URL: server.url,
  DYNAMODB_URL: server.url,
  REDIS_URL: server.redisUrl,
  REDIS_HOST: '127.0.0.1',
  REDIS_PORT: '2',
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
  redirectClients(env, server, '1.0');
  t.deepEqual(env as object, { ...led, HOME: '/users/ann', ...region });
});

test('every address of DynamoDB or Redis that was already set is replaced', (t) => {
  const changes: readonly (readonly [name: string, before: string, after: string])[] = [
    ['AWS_ENDPOINT_URL', 'http://real', server.url],
    ['AWS_ENDPOINT_URL_DYNAMODB', 'http://real', server.url],
    ['AWS_ENDPOINT_URL_DYNAMODB_STREAMS', 'http://real', server.url],
    ['AWS_ACCESS_KEY_ID', 'real', 'test'],
    ['DYNAMO_LOCAL_URL', 'http://real', server.url],
    ['DDB_ENDPOINT', 'http://real', server.url],
    ['REDIS_URL', 'redis://real/3', server.redisUrl],
    ['REDIS_PORT', '6379', '2'],
    ['REDIS_ADDR', 'real:6379', '127.0.0.1:2'],
    ['REDIS_SOCKET', '/run/redis.sock', ''],
    ['BROKER', 'redis+socket:///run/redis.sock', server.redisUrl],
    ['REDIS_URI', 'real:6379', server.redisUrl],
    ['SESSION_STORE', 'rediss://ann:secret@real:6380/3', `${server.redisUrl}/3`],
    ['CACHE_REDIS_HOST', 'real', '127.0.0.1'],
  ];
  const kept = {
    AWS_ENDPOINT_URL_S3: 'http://real',
    DATABASE_URL: 'postgres://real',
    DYNAMODB_TABLE: 'users',
    REDIS_COMMANDER_URL: 'http://real',
    REDIS_TRANSPORT: 'tcp',
    SMTP_HOST: 'real',
  };
  const env = { ...kept, ...Object.fromEntries(changes.map(([name, before]) => [name, before])) };
  redirectClients(env, server, '1.0');
  const changed = Object.fromEntries(changes.map(([name, , after]) => [name, after]));
  t.deepEqual(env as object, { ...led, ...kept, ...changed, CACHE_REDIS_PORT: '2' });
});

test('the addresses in .env files are replaced before the application loads them', (t) => {
  const folder = quickFolder(t);
  fs.writeFileSync(path.join(folder, '.env.local'), 'export CACHE="redis://real"\nTOKEN=secret\n');
  fs.mkdirSync(path.join(folder, '.env'));
  const env = {};
  redirectClients(env, server, '1.0', readEnvFiles(folder));
  t.deepEqual(env, { ...led, CACHE: server.redisUrl });
});

test('a child process of a test uses the same server as the test', (t) => {
  const env: Record<string, string> = {};
  redirectClients(env, server, '1.0');
  const before = { ...env };
  const other = { url: 'http://127.0.0.1:4', redisUrl: 'redis://127.0.0.1:5' };
  redirectClients(env, other, '2.0');
  t.deepEqual(env, before);
  // The same thread now has a new server, so its earlier settings are outdated.
  redirectClients(env, other, '1.0');
  t.like(env, { AWS_ENDPOINT_URL_DYNAMODB: other.url, REDIS_URL: other.redisUrl });
});
