/**
 * Loaded first in each process of Node.js that `ringlet try` starts, also by runners of tests. Each request to DynamoDB's
 * API says in a header which lines it comes from, and in which test. It goes to the server of `ringlet try`, whatever
 * address the program has.
 *
 * Invariants:
 * 1. No request to DynamoDB's API leaves the machine.
 * 2. Nothing else changes, and nothing here fails: the program must not notice.
 *
 * In the package this module is a single CommonJS file, for all releases of Node.js that a project may have.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import type { ClientRequest, RequestOptions } from 'node:http';
import http from 'node:http';
import https from 'node:https';
import module from 'node:module';
import { fileURLToPath } from 'node:url';
import vm from 'node:vm';
import { threadId } from 'node:worker_threads';
import { ADDRESS_HEADER, CALLER_HEADER, type Caller, writeCaller } from '../../serve/sender.ts';
import { markedServers } from '../../serve/test-environment.ts';
import { readRunConfig } from '../trial/run-config.ts';
import { currentTest, type Realm, trackTests } from './current-test.ts';
import { hookRedis } from './redis-callers.ts';

// Remembers which lines have called an SDK. Where a program is compiled to older JavaScript, nothing else tells, as soon as
// the SDK has waited for something: only for `await` itself does Node.js know who waits.
//
// The SDKs are changed while they are loaded, since Jest loads them in a way of its own. A release that looks different
// stays as it is.

const callers = new AsyncLocalStorage<readonly string[]>();

/** The lines that called the SDK for the present request. */
function sdkCallSites(): readonly string[] {
  return callers.getStore() ?? [];
}

/** Under this name all contexts of the process find {@link remember}. */
const NAME = 'ringlet.try';

type Method = (this: unknown, ...given: unknown[]) => unknown;

const sdkModules = [
  {
    file: /[\\/]@(?:smithy|aws-sdk)[\\/](?:smithy-client|core)[\\/]dist-cjs[\\/](?:submodules[\\/]client[\\/])?index\.js$/,
    owner: 'module.exports.Client',
    method: 'send',
  },
  { file: /[\\/]aws-sdk[\\/]lib[\\/]request\.js$/, owner: 'AWS.Request', method: 'runTo' },
] as const;

/** @param capture Finds the lines that have led to a call. */
function hookSdks(capture: () => readonly string[]): void {
  const remember = (owner: { readonly prototype: Record<string, Method> }, method: string) => {
    const { [method]: call } = owner.prototype;
    if (call === undefined) return;
    owner.prototype[method] = function (...given) {
      return callers.run(capture(), () => call.apply(this, given));
    };
  };
  Object.defineProperty(http, Symbol.for(NAME), { value: remember });
  const prototype = module.prototype as unknown as { _compile: Method };
  const { _compile: compile } = prototype;
  prototype._compile = function (code, file, ...rest) {
    const end = hookCodeFor(file);
    return compile.call(this, end === '' ? code : `${code}${end}`, file, ...rest);
  };
  const { Script } = vm;
  vm.Script = class extends Script {
    constructor(code: string, options?: vm.ScriptOptions | string) {
      const end = hookCodeFor(typeof options === 'object' ? options.filename : options);
      // Jest has put the module into a function already.
      super(end === '' ? code : code.replace(/\}\}\);?\s*$/, (last) => `${end}${last}`), options);
    }
  };
}

/** The code that follows a module of an SDK; '' for all others. */
function hookCodeFor(file: unknown): string {
  const part = sdkModules.find((one) => typeof file === 'string' && one.file.test(file));
  if (part === undefined) return '';
  const { owner, method } = part;
  // A test may have replaced the module.
  const remember = `require('http')[Symbol.for('${NAME}')]`;
  return `\n;if (${owner} && ${remember}) ${remember}(${owner}, '${method}');\n`;
}

// Lets a runner of tests run some files alone. Runners take them as arguments, which nobody else can add: the command that
// starts one may be hidden in scripts.
//
// Invariant: what was chosen before stays chosen. A runner that is not known, or whose arguments name files, runs
// more than it has to.

/** The first arguments that name a command of Vitest. */
const VITEST_COMMANDS = ['run', 'watch', 'dev', 'related', 'bench'];

/** @param files Absolute paths; `null` for all. */
function selectTests(program: string, files: readonly string[] | null): void {
  const { argv, env } = process;
  if (/[\\/]vitest(?:\.m?js)?$/.test(program)) {
    argv.splice(VITEST_COMMANDS.includes(argv[2] ?? '') ? 3 : 2, 0, ...(files ?? []));
    // A test that is tried again passes in spite of a fault.
    argv.push('--retry=0');
  } else if (files === null) {
    return;
  } else if (/[\\/]jest(?:\.js)?$/.test(program)) {
    // It takes patterns.
    argv.splice(2, 0, ...files.map((file) => file.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')));
  } else if (env.NODE_TEST_CONTEXT !== undefined && env.RINGLET_TRY_TEST === undefined) {
    // The runner has started a process for this file, which passes without a test.
    if (!files.includes(program)) process.exit();
  }
}

// Finds the lines of a project in stack traces.

/** Deep enough for programs with many layers. */
const STACK_DEPTH = 200;
/** The lines that are told of a request. */
const CALL_SITE_COUNT_MAX = 12;

const FOREIGN = /[\\/](?:node_modules|\.yarn|\.pnp\.[cm]?js)(?:[\\/]|$)/;
/** `at name (place)` or `at place`. Folders may have brackets in their names. */
const NAMED =
  /^\s*at (?!async (?:file:|[\\/]|[A-Za-z]:[\\/])|file:|[\\/]|[A-Za-z]:[\\/]).*? \((.+)\)$/;
const PLAIN = /^\s*at (?:async )?(.+)$/;
const CALL_SITE = /^((?:file:\/\/)?(?:[\\/]|[A-Za-z]:[\\/]).*):(\d+:\d+)$/;

/** Such as `/srv/shop/cart.ts:12:5`; `null` for a line without a file. */
export function callSiteIn(line: string): string | null {
  const found = NAMED.exec(line)?.[1] ?? PLAIN.exec(line)?.[1] ?? '';
  const [, file, position] = CALL_SITE.exec(found) ?? [];
  if (file === undefined) return null;
  try {
    return `${file.startsWith('file:') ? fileURLToPath(file) : file}:${position}`;
  } catch {
    return null;
  }
}

function readStack(): string[] {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = STACK_DEPTH;
  const { stack } = new Error();
  Error.stackTraceLimit = stackTraceLimit;
  return String(stack).split('\n');
}

/** All modules that are loaded into a program are in the folder of this one. */
const ownDirectory = (callSiteIn(readStack()[1] ?? '') ?? '').replace(/[^\\/]*$/, '');

/** The lines of the project that have led here, the innermost first. */
function currentCallSites(): string[] {
  return readStack()
    .flatMap((line) => callSiteIn(line) ?? [])
    .filter((callSite) => !callSite.startsWith(ownDirectory) && !FOREIGN.test(callSite))
    .slice(0, CALL_SITE_COUNT_MAX);
}

type RequestFunction = (...given: unknown[]) => ClientRequest;
type Headers = Record<string, unknown>;
type Options = Omit<RequestOptions, 'headers'> & { readonly headers: Headers };

const LOOPBACK: readonly string[] = ['127.0.0.1', 'localhost', '::1', '[::1]'];
const TARGET = /^DynamoDB(?:Streams)?_/;

/** Requests to the program's own servers, which tests call one after the other. */
const calls = new AsyncLocalStorage<string>();
let callCount = 0;

function currentCaller(realm: Realm): Caller {
  const called = sdkCallSites();
  return {
    places: [...called, ...currentCallSites()],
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

/** The global object of whoever has made an object. */
function realmOf(made: object): Realm {
  try {
    return (made.constructor.constructor as FunctionConstructor)('return globalThis')();
  } catch {
    // The program allows no code that is made from text.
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

/** A library that plays the server itself, as msw does. */
function isMocked({ agent }: Options): boolean {
  return typeof agent === 'object' && /^Mock/.test(agent.constructor.name);
}

/** The server at the start, for programs that change their environment. */
const [first = ''] = markedServers(process.env);

/**
 * Where a request goes, and the headers that tell where it comes from.
 *
 * @param address Where it would go, if that is another server.
 */
function redirectOf(
  realm: Realm,
  headers: Headers,
  address: string,
): { url: URL; headers: Headers } {
  // Jest's tests have an environment of their own, which may lack what this process has.
  const [server = first] = markedServers(realm.process?.env ?? process.env);
  const url = new URL(server);
  const redirected: Headers = { ...headers, [CALLER_HEADER]: writeCaller(currentCaller(realm)) };
  const isLocal = LOOPBACK.some((host) => address === `${host}:${url.port}`);
  if (!isLocal) redirected[ADDRESS_HEADER] = address;
  for (const name of Object.keys(redirected))
    if (name.toLowerCase() === 'host') redirected[name] = url.host;
  return { url, headers: redirected };
}

/** Replaces `request` of `node:http` or `node:https`. */
function redirectingRequest(
  original: RequestFunction,
  httpRequest: RequestFunction,
): RequestFunction {
  return function request(this: unknown, ...given) {
    const options = given.find(hasHeaders);
    const isRedirected =
      options !== undefined &&
      !Array.isArray(options.headers) &&
      isForDynamo(options.headers) &&
      !isMocked(options);
    if (!isRedirected) return original.apply(this, given);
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

/** The same for clients that use `fetch`. */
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
  selectTests(program, runConfig.files);
  trackTests(program);
  hookSdks(currentCallSites);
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
