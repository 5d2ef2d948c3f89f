/**
 * Restores call chains in TypeScript that is compiled for ES2016 or earlier. Each async function of
 * such code is a generator that the helper `__awaiter` drives, so its callers vanish from the stack
 * at its first `await`. The patch records them whenever the helper is called.
 */
import { FOREIGN, runCompiledCall } from './call-sites.ts';
import { publish, type SourcePatch } from './source-patches.ts';

type Helper = (...given: unknown[]) => unknown;

/** Matches the helper in a call, whether the compiler has inlined it or imports it from tslib. */
const HELPER =
  /(?<=(?:\breturn|=>)\s)(?:(?:[\w$]+\.)?__awaiter|\(0, [\w$]+\.__awaiter\))(?=\((?:this|_this|void 0), )/g;

const ES_MODULE = /^(?:import[\s{*"']|export\s)/m;
const WRAP = '__ringletAsync';

/** Returns the patch for the project's own compiled modules. */
export function hookGenerators(): SourcePatch {
  const wrap =
    (helper: Helper): Helper =>
    (...given) =>
      runCompiledCall(() => helper(...given));
  const hook = publish('generators', wrap);
  // The function is hoisted, so code at the top of the module can use it. It does not fail if a
  // test has mocked `http` or has already torn down its environment.
  const end = `function ${WRAP}(helper) { try { return (${WRAP}.hook = ${WRAP}.hook || ${hook})(helper) || helper; } catch (error) { return helper; } }`;
  return (code, file) => {
    if (FOREIGN.test(file) || !code.includes('__awaiter') || ES_MODULE.test(code)) return null;
    return { code: code.replace(HELPER, `${WRAP}($&)`), end };
  };
}
