/**
 * The module that `ringlet try` preloads into every Node.js process of the test command, including
 * those that test runners start. It redirects each DynamoDB request to the server of `ringlet try`,
 * whatever endpoint the application has configured, and adds a header with the request's call sites
 * and test.
 *
 * Invariants:
 * 1. No DynamoDB request reaches a real table.
 * 2. Nothing else changes and nothing here throws, so the application cannot notice the module.
 *
 * The package bundles this directory into one CommonJS file, which runs on any Node.js release that
 * a project may use.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import type { ClientRequest, RequestOptions } from 'node:http';
import http from 'node:http';
import https from 'node:https';
import module from 'node:module';
import { threadId } from 'node:worker_threads';
import {
  ADDRESS_HEADER,
  CALLER_HEADER,
  type Caller,
  writeCaller,
} from '../../../emulators/sender.ts';
import { markedServers } from '../../../emulators/test-environment.ts';
import { readRunConfig } from '../trial/run-config.ts';
import { currentCallSites } from './call-sites.ts';
import { currentTest, type Realm, trackNodeTests } from './current-test.ts';
import { trackEmulators, withEmulator } from './emulators.ts';
import { hookGenerators } from './generator-calls.ts';
import { hookMocha } from './mocha-hooks.ts';
import { hookRedis } from './redis-callers.ts';
import { hookSdks, sdkCallSites } from './sdk-hooks.ts';
import { patchSources } from './source-patches.ts';
import { selectTests } from './test-selection.ts';

type RequestFunction = (...given: unknown[]) => ClientRequest;
type Headers = Record<string, unknown>;
type Options = Omit<RequestOptions, 'headers'> & { readonly headers: Headers };

const LOOPBACK: readonly string[] = ['127.0.0.1', 'localhost', '::1', '[::1]'];
const TARGET = /^DynamoDB(?:Streams)?_/;

/**
 * The id of the incoming HTTP request that the application is handling. It groups the DynamoDB
 * requests of one call from a test.
 */
const calls = new AsyncLocalStorage<string>();
let callCount = 0;

function currentCaller(realm: Realm): Caller {
  const called = sdkCallSites();
  return {
    places: [...called, ...currentCallSites(called.length === 0)],
    calledCount: called.length,
    ...currentTest(realm),
    call: calls.getStore() ?? '',
  };
}

type Emit = (this: unknown, event: string, ...given: unknown[]) => boolean;

function trackIncomingRequests({ prototype }: { readonly prototype: { emit: Emit } }): void {
  const { emit } = prototype;
  prototype.emit = function (event, ...given) {
    if (event !== 'request') return emit.call(this, event, ...given);
    const name = `${process.pid}.${threadId}.${++callCount}`;
    return calls.run(name, () => emit.call(this, event, ...given));
  };
}

/** Returns the global object of the VM context in which an object was created. */
function realmOf(made: object): Realm {
  try {
    return (made.constructor.constructor as FunctionConstructor)('return globalThis')();
  } catch {
    // The process disallows code generation from strings.
    return globalThis;
  }
}

function isForDynamo(headers: Headers): boolean {
  const name = Object.keys(headers).find((one) => one.toLowerCase() === 'x-amz-target');
  return name !== undefined && TARGET.test(String(headers[name]));
}

function hasHeaders(given: unknown): given is Options {
  return (
    typeof given === 'object' && given !== null && 'headers' in given && Boolean(given.headers)
  );
}

/** True if a mocking library such as msw handles the request itself. */
function isMocked({ agent }: Options): boolean {
  return typeof agent === 'object' && /^Mock/.test(agent.constructor.name);
}

/** Invalidates a request's signature, so that AWS rejects it if a mock passes it through. */
function withoutSignature(headers: Headers): Headers {
  const invalid = (value: unknown) => String(value).replace(/Signature=\w+/, 'Signature=0');
  return Object.fromEntries(
    Object.entries(headers).map(([name, value]) => [
      name,
      name.toLowerCase() === 'authorization' ? invalid(value) : value,
    ]),
  );
}

/**
 * The server's URL at startup, which is the fallback if the application changes its environment
 * variables.
 */
const [first = ''] = markedServers(process.env);

/**
 * Returns the URL and the headers for a redirected request. An added header identifies the
 * request's caller.
 * @param address The host and port that the application addressed. If they differ from the server's
 * address, a second header passes them to the server.
 */
function redirectOf(
  realm: Realm,
  headers: Headers,
  address: string,
): { url: URL; headers: Headers } {
  // Each Jest test file has its own `process.env`, which may differ from that of the real process.
  const [server = first] = markedServers(realm.process?.env ?? process.env);
  const url = new URL(server);
  const redirected: Headers = { ...headers, [CALLER_HEADER]: writeCaller(currentCaller(realm)) };
  const isLocal = LOOPBACK.some((host) => address === `${host}:${url.port}`);
  if (!isLocal) redirected[ADDRESS_HEADER] = withEmulator(address);
  for (const name of Object.keys(redirected))
    if (name.toLowerCase() === 'host') redirected[name] = url.host;
  return { url, headers: redirected };
}

/** Wraps `request` of `node:http` or `node:https` so that it redirects DynamoDB requests. */
function redirectingRequest(
  original: RequestFunction,
  httpRequest: RequestFunction,
): RequestFunction {
  return function request(this: unknown, ...given) {
    const options = given.find(hasHeaders);
    if (options === undefined || Array.isArray(options.headers) || !isForDynamo(options.headers)) {
      return original.apply(this, given);
    }
    if (isMocked(options)) {
      const unsigned = { ...options, headers: withoutSignature(options.headers) };
      return original.apply(
        this,
        given.map((one) => (one === options ? unsigned : one)),
      );
    }
    const address = `${options.hostname ?? options.host}:${options.port ?? ''}`;
    const { url, headers } = redirectOf(realmOf(options), options.headers, address);
    const isAtServer = original === httpRequest && headers[ADDRESS_HEADER] === undefined;
    const { hostname, port } = url;
    const target = { protocol: 'http:', host: hostname, hostname, port, agent: http.globalAgent };
    const callback = given.filter((one) => typeof one === 'function');
    return httpRequest.call(
      http,
      { ...options, ...(isAtServer ? {} : target), headers },
      ...callback,
    );
  };
}

/** Wraps `fetch` so that it redirects DynamoDB requests. */
function redirectingFetch(original: typeof fetch): typeof fetch {
  return (input, init) => {
    const given = Object.fromEntries(new Headers(init?.headers ?? (input as Request).headers));
    if (!isForDynamo(given)) return original(input, init);
    const { host } = new URL(typeof input === 'object' && 'url' in input ? input.url : input);
    const { url, headers } = redirectOf(globalThis as Realm, given, host);
    const { host: _, ...others } = headers as Record<string, string>;
    return original(typeof input === 'object' && 'url' in input ? new Request(url, input) : url, {
      ...init,
      headers: others,
    });
  };
}

const runConfig = readRunConfig(process.env);
if (runConfig !== null) {
  const [, program = ''] = process.argv;
  selectTests(program, runConfig);
  trackNodeTests(program);
  hookMocha(program, runConfig);
  patchSources([hookSdks(currentCallSites), hookGenerators()]);
  trackEmulators(runConfig.directory);
  trackIncomingRequests(http.Server as unknown as { readonly prototype: { emit: Emit } });
  const httpRequest = http.request as RequestFunction;
  const httpsRequest = https.request as RequestFunction;
  http.request = redirectingRequest(httpRequest, httpRequest) as typeof http.request;
  https.request = redirectingRequest(httpsRequest, httpRequest) as typeof https.request;
  if (globalThis.fetch !== undefined) globalThis.fetch = redirectingFetch(globalThis.fetch);
  hookRedis(
    () => Number(new URL(markedServers(process.env)[1] ?? 'redis://none').port) || null,
    () => currentCaller(globalThis as Realm),
  );
  module.syncBuiltinESMExports();
}
