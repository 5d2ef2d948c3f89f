/**
 * The module that `ringlet try` preloads into every Node.js process of the test command, including
 * those that test runners start. It redirects each DynamoDB request to the server of `ringlet try`,
 * whatever endpoint the application has configured, and adds a header with the request's call sites
 * and test.
 *
 * Invariants:
 * 1. No DynamoDB request leaves the machine.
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
import { fileURLToPath } from 'node:url';
import vm from 'node:vm';
import { threadId } from 'node:worker_threads';
import { ADDRESS_HEADER, CALLER_HEADER, type Caller, writeCaller } from '../../serve/sender.ts';
import { markedServers } from '../../serve/test-environment.ts';
import { readRunConfig } from '../trial/run-config.ts';
import { currentTest, type Realm, trackTests } from './current-test.ts';
import { hookRedis } from './redis-callers.ts';

// Hooks into the AWS SDKs to record the call sites of each SDK call. Node.js keeps async stack
// traces only across a native `await`. In code that is compiled to older JavaScript, the call sites
// would therefore be lost by the time the request is sent.
//
// The SDKs' source is patched as it is compiled, because Jest has its own module loader. An SDK
// release with a different layout is left unchanged.

const callers = new AsyncLocalStorage<readonly string[]>();

/** Returns the call sites that were recorded when the SDK was called for the current request. */
function sdkCallSites(): readonly string[] {
  return callers.getStore() ?? [];
}

/**
 * The name of the symbol on `node:http` through which code in any VM context finds the function
 * that installs the hook.
 */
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

/**
 * Patches the SDKs that are loaded from now on, so that each call records its call sites.
 * @param capture Returns the call sites in the current stack.
 */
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
      // Jest has already wrapped the module in a function, so the hook goes before the wrapper's
      // end.
      super(end === '' ? code : code.replace(/\}\}\);?\s*$/, (last) => `${end}${last}`), options);
    }
  };
}

/**
 * Returns the code to append to a file to hook it, or an empty string if the file is not an SDK
 * module.
 */
function hookCodeFor(file: unknown): string {
  const part = sdkModules.find((one) => typeof file === 'string' && one.file.test(file));
  if (part === undefined) return '';
  const { owner, method } = part;
  // The generated code checks that the hook exists, because a test may have mocked `http`.
  const remember = `require('http')[Symbol.for('${NAME}')]`;
  return `\n;if (${owner} && ${remember}) ${remember}(${owner}, '${method}');\n`;
}

// Restricts a test runner to the given test files. Runners take files as arguments, but the
// runner's command may be hidden in a script, so the arguments are changed inside the runner's
// process.
//
// Invariant: no required test is dropped. An unknown runner, or one whose arguments already name
// files, only runs more tests than necessary.

/** Vitest's subcommands. File arguments must be inserted after them. */
const VITEST_COMMANDS = ['run', 'watch', 'dev', 'related', 'bench'];

/**
 * Makes the current process run only these test files, if it belongs to a known runner.
 * @param files Absolute paths, or `null` for all files.
 */
function selectTests(program: string, files: readonly string[] | null): void {
  const { argv, env } = process;
  if (/[\\/]vitest(?:\.m?js)?$/.test(program)) {
    argv.splice(VITEST_COMMANDS.includes(argv[2] ?? '') ? 3 : 2, 0, ...(files ?? []));
    // Vitest's retries are disabled, because a retried test would pass despite the fault.
    argv.push('--retry=0');
  } else if (files === null) {
    return;
  } else if (/[\\/]jest(?:\.js)?$/.test(program)) {
    // Jest treats its file arguments as regular expressions, so the paths are escaped.
    argv.splice(2, 0, ...files.map((file) => file.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')));
  } else if (env.NODE_TEST_CONTEXT !== undefined && env.RINGLET_TRY_TEST === undefined) {
    // `node:test` starts one process per file. If that process exits immediately, the file passes
    // without running a test.
    if (!files.includes(program)) process.exit();
  }
}

// Captures call sites: the locations in the current stack trace that belong to the project, rather
// than to its dependencies.

/** The stack trace limit during a capture. It is high enough for applications with many layers. */
const STACK_DEPTH = 200;
/** The maximum number of call sites that one stack capture returns. */
const CALL_SITE_COUNT_MAX = 12;

const FOREIGN = /[\\/](?:node_modules|\.yarn|\.pnp\.[cm]?js)(?:[\\/]|$)/;
/**
 * A stack frame is `at name (location)` or `at location`. Directory names may contain parentheses
 * too.
 */
const NAMED =
  /^\s*at (?!async (?:file:|[\\/]|[A-Za-z]:[\\/])|file:|[\\/]|[A-Za-z]:[\\/]).*? \((.+)\)$/;
const PLAIN = /^\s*at (?:async )?(.+)$/;
const CALL_SITE = /^((?:file:\/\/)?(?:[\\/]|[A-Za-z]:[\\/]).*):(\d+:\d+)$/;

/**
 * Returns the location in a line of a stack trace, such as `/srv/shop/cart.ts:12:5`, or `null` if
 * the line names no file.
 */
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

/** The directory of the preloaded modules, whose frames are not call sites. */
const ownDirectory = (callSiteIn(readStack()[1] ?? '') ?? '').replace(/[^\\/]*$/, '');

/** Returns the project's call sites in the current stack, innermost first. */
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

/**
 * The id of the incoming HTTP request that the application is handling. It groups the DynamoDB
 * requests of one call from a test.
 */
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

/**
 * The server's URL at startup, which is the fallback if the application changes its environment
 * variables.
 */
const [first = ''] = markedServers(process.env);

/**
 * Returns the URL to which a request is redirected, and its headers with the caller added.
 * @param address The host and port that the application addressed. They are sent along if they are
 * not the server's.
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
  if (!isLocal) redirected[ADDRESS_HEADER] = address;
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
