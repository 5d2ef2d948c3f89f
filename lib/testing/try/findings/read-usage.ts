/**
 * Follows the result of a read through the application's source. Requests alone cannot distinguish a
 * value that was written back from a constant, or an append to a missing list from a new list.
 *
 * Invariant: a use of the result that is not recognized as harmless counts as reaching the write.
 */
import type { SourceLine } from '../source-code.ts';

export interface ReadUsage {
  /** False if the result is only tested, logged or returned. */
  readonly mayReachWrite: boolean;
  /** The names of the properties that the code takes from the result. */
  readonly properties: ReadonlySet<string>;
}

const NAME = /[A-Za-z_$][\w$]*/g;
/** Matches a variable and its property accesses, such as `item?.a['b']` or `item.get('a'`. */
const ACCESS =
  /(?<![\w$]|[^.]\.)([A-Za-z_$][\w$]*)((?:\.get\(['"][^'"]*['"]|[?!]?\.[\w$]+|(?:\?\.|!)?\[(?:\d+|['"][^'"]*['"])\])*)/g;
/** Matches the name of an object's property or of a keyword argument, which is not a variable. */
const LABEL = /([{,(]\s*)['"]?[\w$]+['"]?(?::|=(?![=>]))/g;
const STRING = /(?<![\w[]|\.get\()(['"])[\w .:#=]*\1/g;
const ASSIGNMENT = /^(?:(?:const|let|var) )?([\w$]+|\{.*?\}|\[.*?\])(?:: [^=]+)? = (.*)$/;
const FUNCTION_HEADER = /(?:=> |\bfunction\b.*)\{$|^def /;
const HARMLESS = /^(?:throw|raise|assert|print|console|(?:this\.|self\.)?log(?:ger|ging)?)\b/;

/**
 * @param reads The call sites that lead to the read, from the innermost one up to the function that
 * also makes the write.
 * @param write The call site of the write in that function.
 * @param isIgnored True for an attribute that is safe to write back, such as a key.
 */
export function traceRead(
  reads: readonly SourceLine[],
  write: SourceLine,
  isIgnored: (attribute: string) => boolean,
): ReadUsage {
  const properties = new Set<string>();
  let mayReachWrite = false;
  for (const read of reads) {
    const variables = new Set<string>();
    const usesResult = (code: string): boolean => {
      const accesses = [...code.replace(LABEL, '$1').replace(STRING, '').matchAll(ACCESS)]
        .filter(([, variable]) => variables.has(variable!))
        .map(([, , members]) => namesIn(members!));
      for (const name of accesses.flat()) properties.add(name);
      return accesses.some((names) => !names.some(isIgnored));
    };
    const statements = splitStatements(read.body);
    const readIndex = statements.findIndex(({ lastLine }) => lastLine >= read.bodyLine);
    const writeIndex =
      read === reads.at(-1) ? statements.findIndex((one) => one.lastLine >= write.bodyLine) : -1;
    const hasNestedFunction = statements.slice(1).some(({ code }) => FUNCTION_HEADER.test(code));
    // In a loop, the write may precede the read whose result it uses.
    if (readIndex < 0 || (writeIndex >= 0 && writeIndex <= readIndex)) mayReachWrite = true;
    for (const [index, { code }] of statements.entries()) {
      const isRead = index === readIndex;
      const action = withoutCondition(code);
      if (!usesResult(code) && !isRead) continue;
      if (index === writeIndex) {
        mayReachWrite ||= usesResult(
          action.includes('(') && !HARMLESS.test(action) ? action : code,
        );
        break;
      }
      if (writeIndex >= 0 && index > writeIndex) break;
      if (!isRead && !usesResult(action)) continue;
      const [, target] = ASSIGNMENT.exec(action) ?? [];
      if (isRead) {
        // A callback receives the result under a name that is not followed.
        mayReachWrite ||= /=>|\bfunction\b/.test(code);
        for (const [, name] of code.matchAll(/\.([\w$]+)/g)) properties.add(name!);
      }
      if (target !== undefined) {
        const isPattern = target.startsWith('{');
        for (const name of namesIn(target)) {
          if (isPattern) properties.add(name);
          if (!isPattern || !isIgnored(name)) variables.add(name);
        }
      } else if (hasNestedFunction && action.startsWith('return ')) {
        mayReachWrite = true;
      } else if (!/^(?:\{?$|return\b)/.test(action) && !HARMLESS.test(action)) {
        // The result of a helper may be discarded, but a library call may store it in an entity.
        const isDiscarded =
          isRead && read !== reads[0] && /^(?:await )?[\w$.#]+\([^(]*$/.test(action);
        mayReachWrite ||= !isDiscarded;
      }
    }
  }
  return { mayReachWrite, properties };
}

function namesIn(code: string): string[] {
  return code.match(NAME) ?? [];
}

/** Removes a leading `if` and its condition, unless the condition assigns a variable. */
function withoutCondition(code: string): string {
  if (/^(?:el)?if .*:$/.test(code)) return code.includes(':=') ? code : '';
  if (!/^(?:\} )?(?:else )?if ?\(/.test(code)) return code;
  let depth = 0;
  for (const { 0: token, index } of code.matchAll(/[()]| = /g)) {
    if (token === ' = ') break;
    depth += token === '(' ? 1 : -1;
    if (depth === 0) return code.slice(index + 1).trim();
  }
  return code;
}

interface Statement {
  code: string;
  /** The index of the statement's last line in the function. */
  lastLine: number;
}

/** Joins the lines of each statement of formatted code. The header of a block is its own statement. */
function splitStatements(body: string): Statement[] {
  const statements: Statement[] = [];
  let openIndent = Number.POSITIVE_INFINITY;
  for (const [lastLine, line] of body.split('\n').entries()) {
    const [code, indent] = [line.trim(), line.search(/\S/)];
    if (code === '') continue;
    if (indent > openIndent || (indent === openIndent && /^[)\]}]/.test(code))) {
      const last = statements.at(-1)!;
      last.code += code.startsWith('.') ? code : ` ${code}`;
      last.lastLine = lastLine;
    } else {
      statements.push({ code, lastLine });
      openIndent = indent;
    }
    const opensBlock = /(?:\)(?:: .*)?|=>|\b(?:try|else|do|catch|finally)) ?\{$|:$/.test(code);
    if (opensBlock && indent === openIndent) openIndent = Number.POSITIVE_INFINITY;
  }
  return statements;
}
