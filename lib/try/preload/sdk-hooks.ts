/**
 * Hooks into the AWS SDKs to record the call sites of each SDK call. Node.js keeps async stack
 * traces only across a native `await`. In code that is compiled to older JavaScript, the call sites
 * would therefore be lost by the time the request is sent.
 *
 * The SDKs' source is patched as it is compiled, because Jest has its own module loader. An SDK
 * release with a different layout is left unchanged.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import http from 'node:http';
import module from 'node:module';
import vm from 'node:vm';

const callers = new AsyncLocalStorage<readonly string[]>();

/** Returns the call sites that were recorded when the SDK was called for the current request. */
export function sdkCallSites(): readonly string[] {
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
export function hookSdks(capture: () => readonly string[]): void {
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
