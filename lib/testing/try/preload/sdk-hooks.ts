/**
 * Hooks into the AWS SDKs to record the call sites of each SDK call. Node.js keeps async stack
 * traces only across a native `await`. In code that is compiled to older JavaScript, the call sites
 * would therefore be lost by the time the request is sent.
 *
 * An SDK release with a different layout is left unchanged.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { publish, type SourcePatch } from './source-patches.ts';

const callers = new AsyncLocalStorage<readonly string[]>();

/** Returns the call sites that were recorded when the SDK was called for the current request. */
export function sdkCallSites(): readonly string[] {
  return callers.getStore() ?? [];
}

type Method = (this: unknown, ...given: unknown[]) => unknown;

const sdkModules = [
  {
    file: /[\\/]@(?:smithy|aws-sdk)[\\/](?:smithy-client|core)[\\/]dist-cjs[\\/](?:submodules[\\/]client[\\/])?index\.js$/,
    owner: 'module.exports.Client',
    method: 'send',
  },
  {
    // Early releases of version 3 have one file for each class.
    file: /[\\/]@(?:smithy|aws-sdk)[\\/]smithy-client[\\/]dist(?:-|[\\/])cjs[\\/]client\.js$/,
    owner: 'module.exports.Client',
    method: 'send',
  },
  { file: /[\\/]aws-sdk[\\/]lib[\\/]request\.js$/, owner: 'AWS.Request', method: 'runTo' },
] as const;

/**
 * Returns the patch that makes each call of an SDK record its call sites.
 * @param capture Returns the call sites in the current stack.
 */
export function hookSdks(capture: () => readonly string[]): SourcePatch {
  const remember = (owner: { readonly prototype: Record<string, Method> }, method: string) => {
    const { [method]: call } = owner.prototype;
    if (call === undefined) return;
    owner.prototype[method] = function (...given) {
      return callers.run(capture(), () => call.apply(this, given));
    };
  };
  const hook = publish('sdk', remember);
  return (code, file) => {
    const part = sdkModules.find((one) => one.file.test(file));
    if (part === undefined) return null;
    const { owner, method } = part;
    return { code, end: `if (${owner} && ${hook}) ${hook}(${owner}, '${method}');` };
  };
}
