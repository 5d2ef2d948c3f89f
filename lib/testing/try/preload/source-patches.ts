/**
 * Changes the source of CommonJS modules as it is compiled. This works under Jest too, which has its
 * own module loader.
 *
 * Invariant: a patch keeps every line of the module at its line number.
 */
import http from 'node:http';
import module from 'node:module';
import vm from 'node:vm';

/** Returns a module's new code and the statements to append, or `null` to leave it unchanged. */
export type SourcePatch = (code: string, file: string) => { code: string; end: string } | null;

/**
 * Makes a function available to patched code in any VM context, and returns the expression that
 * finds it. The expression is `undefined` if a test has mocked `node:http`.
 */
export function publish(name: string, value: unknown): string {
  const key = `ringlet.try.${name}`;
  Object.defineProperty(http, Symbol.for(key), { value });
  return `require('http')[Symbol.for('${key}')]`;
}

type Method = (this: unknown, ...given: unknown[]) => unknown;

/** Matches the end of the function in which Jest 29 and earlier wrap a module. */
const WRAPPER_END = /\}\}\);?\s*$/;

/** Applies the first matching patch to each module that is loaded from now on. */
export function patchSources(patches: readonly SourcePatch[]): void {
  const patched = (code: string, file: unknown, isWrapped = false): string => {
    if (typeof code !== 'string' || typeof file !== 'string') return code;
    for (const patch of patches) {
      const result = patch(code, file);
      if (result === null) continue;
      const end = `\n;${result.end}\n`;
      if (!isWrapped) return `${result.code}${end}`;
      if (WRAPPER_END.test(code)) return result.code.replace(WRAPPER_END, (last) => end + last);
    }
    return code;
  };
  const prototype = module.prototype as unknown as { _compile: Method };
  const { _compile: compile } = prototype;
  prototype._compile = function (code, file, ...rest) {
    return compile.call(this, patched(code as string, file), file, ...rest);
  };
  const { Script, compileFunction } = vm;
  vm.Script = class extends Script {
    constructor(code: string, options?: vm.ScriptOptions | string) {
      super(patched(code, typeof options === 'object' ? options.filename : options, true), options);
    }
  };
  vm.compileFunction = (code, parameters, options) => {
    const isModule = parameters?.includes('require');
    return compileFunction(isModule ? patched(code, options?.filename) : code, parameters, options);
  };
}
