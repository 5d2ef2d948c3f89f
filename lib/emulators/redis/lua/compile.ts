/**
 * A single-pass compiler from Lua 5.1 to JavaScript.
 *
 * Invariant: no text of the script appears in the generated code, which prevents code injection.
 * Variables are numbered, and all names and strings are entries in a constant table. The code can
 * therefore reach only what `operators.ts` and `library.ts` provide.
 */
import { type Token, Tokens } from './tokens.ts';
import { LuaError, type Value } from './values.ts';

/**
 * The generated code of an expression. If `isMultiValue` is set, it evaluates to an array of
 * values.
 */
interface Expression {
  readonly code: string;
  readonly isMultiValue?: true;
  /**
   * For a call expression in deep mode, the code that describes the call without executing it. In
   * deep mode, functions are generators and a trampoline executes their calls. A tail call returns
   * this description to the trampoline.
   */
  readonly later?: string;
  /** The assignment target, if the expression is assignable: a variable, or a table and a key. */
  readonly target?: string | readonly [object: string, key: string];
}

const binary: Readonly<Record<string, readonly [left: number, right: number, name: string]>> = {
  or: [1, 1, ''],
  and: [2, 2, ''],
  '<': [3, 3, 'less'],
  '>': [3, 3, 'greater'],
  '<=': [3, 3, 'lessOrEqual'],
  '>=': [3, 3, 'greaterOrEqual'],
  '~=': [3, 3, 'differ'],
  '==': [3, 3, 'equal'],
  // Concatenation and exponentiation are right-associative.
  '..': [5, 4, 'concat'],
  '^': [10, 9, 'power'],
  '+': [6, 6, 'add'],
  '-': [6, 6, 'subtract'],
  '*': [7, 7, 'multiply'],
  '/': [7, 7, 'divide'],
  '%': [7, 7, 'modulo'],
};
const UNARY_PRIORITY = 8;

/** The maximum nesting depth of blocks and expressions, as in Lua. */
const DEPTH_MAX = 200;
const LOCAL_COUNT_MAX = 200;

/** The state of the function that is being compiled. */
interface Frame {
  readonly hasVarargs: boolean;
  /** The temporary variables that the function's code declares at its start. */
  readonly temporaries: string[];
  localCount: number;
}

export interface Compiled {
  /**
   * The body of a function with the parameters `o` (operators), `k` (constants) and `g` (globals).
   */
  readonly code: string;
  readonly constants: readonly Value[];
}

/**
 * Compiles a script.
 * @param isDeep Selects deep mode, which compiles functions to generators. It is slower, but allows
 * recursion as deep as in Lua.
 * @throws {LuaError} with the line number of a syntax error
 */
export function compile(source: string, isDeep = false): Compiled {
  return new Compiler(source, isDeep).run();
}

class Compiler {
  private readonly tokens: Tokens;
  private readonly isDeep: boolean;
  private readonly constants: Value[] = [];
  private readonly numbers = new Map<string, number>();
  /** The visible block scopes, each of which maps Lua names to JavaScript variables. */
  private scopes: Map<string, string>[] = [];
  private frame: Frame = { hasVarargs: true, temporaries: [], localCount: 0 };
  private variableCount = 0;
  private depth = 0;
  private loopDepth = 0;

  constructor(source: string, isDeep: boolean) {
    this.tokens = new Tokens(source);
    this.isDeep = isDeep;
  }

  run(): Compiled {
    const body = this.body(this.frame, []);
    if (this.tokens.next.kind !== 'end') this.tokens.fail("'<eof>' expected");
    return { code: `"use strict";return ${this.function(body)}`, constants: this.constants };
  }

  private function(body: string): string {
    return this.isDeep ? `o.deep(function*(...w){${body}})` : `((...w)=>{${body}})`;
  }

  /**
   * Generates a call.
   * @param name The method of `Operators` that performs the call.
   */
  private call(name: 'call' | 'callMethod', args: string): Expression {
    if (!this.isDeep) return { code: `o.${name}(${args})`, isMultiValue: true };
    const later = `o.${name === 'call' ? 'later' : 'laterMethod'}(${args})`;
    return { code: `(yield ${later})`, isMultiValue: true, later };
  }

  // ---------------------------------------------------------------- Matching and consuming tokens

  private is(text: string): boolean {
    const { kind, text: found } = this.tokens.next;
    return found === text && (kind === 'sign' || kind === 'keyword');
  }

  private accept(text: string): boolean {
    const isThere = this.is(text);
    if (isThere) this.tokens.take();
    return isThere;
  }

  private expect(text: string): void {
    if (!this.accept(text)) this.tokens.fail(`'${text}' expected`);
  }

  private name(): string {
    if (this.tokens.next.kind !== 'name') this.tokens.fail('<name> expected');
    return this.tokens.take().text;
  }

  private constant(text: string): string {
    const index = this.numbers.get(text) ?? this.constants.push(text) - 1;
    this.numbers.set(text, index);
    return `k[${index}]`;
  }

  // ------------------------------------------------------------ Declaring and resolving variables

  private define(name: string): string {
    if (++this.frame.localCount > LOCAL_COUNT_MAX) this.tokens.fail('too many local variables');
    const variable = `v${++this.variableCount}`;
    this.scopes.at(-1)!.set(name, variable);
    return variable;
  }

  private temporary(): string {
    const variable = `t${++this.variableCount}`;
    this.frame.temporaries.push(variable);
    return variable;
  }

  private variable(name: string): Expression {
    const scope = this.scopes.findLast((one) => one.has(name));
    if (scope !== undefined) {
      const variable = scope.get(name)!;
      return { code: variable, target: variable };
    }
    return this.member('g', this.constant(name));
  }

  private member(object: string, key: string): Expression {
    return { code: `o.index(${object},${key})`, target: [object, key] };
  }

  // -------------------------------------------------------------- Compiling blocks and statements

  /** Compiles a function body, including the code that binds its parameters. */
  private body(frame: Frame, parameters: readonly string[]): string {
    const { frame: outer, loopDepth } = this;
    this.frame = frame;
    this.loopDepth = 0;
    this.scopes.push(new Map());
    const names = parameters.map((name) => this.define(name));
    const code = this.block();
    this.scopes.pop();
    const temporaries = frame.temporaries.length > 0 ? `let ${frame.temporaries.join()};` : '';
    this.frame = outer;
    this.loopDepth = loopDepth;
    const taken = names.length > 0 ? `let [${names.join()}]=w;` : '';
    const rest = frame.hasVarargs && names.length > 0 ? `w=w.slice(${names.length});` : '';
    return `o.step();${taken}${rest}${temporaries}${code}return o.none;`;
  }

  /**
   * Compiles the statements up to the end of a block.
   * @param last Generates trailing code in the block's scope, such as the condition of `repeat`.
   */
  private block(last: () => string = () => ''): string {
    if (++this.depth > DEPTH_MAX) this.tokens.fail('chunk has too many syntax levels');
    const { localCount } = this.frame;
    this.scopes.push(new Map());
    let code = '';
    while (!['end', 'else', 'elseif', 'until'].some((word) => this.is(word))) {
      if (this.tokens.next.kind === 'end') break;
      const isLast = this.is('return') || this.is('break');
      code += `o.line=${this.tokens.next.line};${this.statement()}`;
      this.accept(';');
      if (isLast) break;
    }
    code += last();
    this.scopes.pop();
    this.frame.localCount = localCount;
    this.depth--;
    return code;
  }

  private inner(end = 'end', last?: () => string): string {
    const code = this.block(last);
    if (end !== '') this.expect(end);
    return `{${code}}`;
  }

  private loop(end = 'end', last?: () => string): string {
    this.loopDepth++;
    const code = this.inner(end, last);
    this.loopDepth--;
    return `{o.step();${code}}`;
  }

  private statement(): string {
    if (this.accept('if')) return this.ifStatement();
    if (this.accept('while')) {
      const condition = this.condition();
      this.expect('do');
      return `while(${condition})${this.loop()}`;
    }
    if (this.accept('repeat')) {
      return `for(;;)${this.loop('', () => {
        this.expect('until');
        return `if(${this.condition()})break;`;
      })}`;
    }
    if (this.accept('do')) return this.inner();
    if (this.accept('for')) return this.forStatement();
    if (this.accept('function')) return this.functionStatement();
    if (this.accept('local')) return this.localStatement();
    if (this.accept('return')) {
      const isEmpty = ['end', 'else', 'elseif', 'until', ';'].some((word) => this.is(word));
      if (isEmpty || this.tokens.next.kind === 'end') return 'return o.none;';
      const values = this.expressions();
      return `return ${(values.length === 1 && values[0]!.later) || listOf(values)};`;
    }
    if (this.accept('break')) {
      if (this.loopDepth === 0) this.tokens.fail('no loop to break');
      return 'break;';
    }
    return this.expressionStatement();
  }

  private ifStatement(): string {
    const condition = this.condition();
    this.expect('then');
    const start = `if(${condition})${this.inner('')}`;
    if (this.accept('elseif')) return `${start}else{${this.ifStatement()}}`;
    if (this.accept('else')) return `${start}else${this.inner()}`;
    this.expect('end');
    return start;
  }

  private forStatement(): string {
    const names = [this.name()];
    if (this.accept('=')) {
      const bounds = [this.single()];
      while (this.accept(',')) bounds.push(this.single());
      if (bounds.length < 2 || bounds.length > 3) this.tokens.fail("'do' expected");
      const [at, end, step] = [this.temporary(), this.temporary(), this.temporary()];
      const start = `[${at},${end},${step}]=o.range(${bounds.join()});`;
      const condition = `${step}>0?${at}<=${end}:${at}>=${end}`;
      return `{${start}for(;${condition};${at}+=${step})${this.loopWith(names, at!, false)}}`;
    }
    while (this.accept(',')) names.push(this.name());
    this.expect('in');
    const [next, state, control, found] = Array.from({ length: 4 }, () => this.temporary());
    const start = `[${next},${state},${control}]=${this.list()};`;
    const call = `${found}=${this.call('call', `${next},[${state},${control}]`).code}`;
    const condition = `(${call},${control}=${found}[0])!==undefined`;
    return `{${start}while(${condition})${this.loopWith(names, found!, true)}}`;
  }

  /**
   * Compiles a loop body. Each iteration gets fresh loop variables, so closures capture that
   * iteration's values.
   */
  private loopWith(names: readonly string[], value: string, isList: boolean): string {
    this.expect('do');
    this.scopes.push(new Map());
    const variables = names.map((name) => this.define(name));
    const code = this.loop();
    this.scopes.pop();
    const target = isList ? `[${variables.join()}]` : variables[0];
    return `{let ${target}=${value};${code}}`;
  }

  private functionStatement(): string {
    let target = this.variable(this.name());
    let isMethod = false;
    while (!isMethod && (this.is('.') || this.is(':'))) {
      isMethod = this.tokens.take().text === ':';
      target = this.member(target.code, this.constant(this.name()));
    }
    return assign(target, this.functionBody(isMethod));
  }

  private localStatement(): string {
    if (this.accept('function')) {
      const variable = this.define(this.name());
      return `let ${variable};${variable}=${this.functionBody(false)};`;
    }
    const names = [this.name()];
    while (this.accept(',')) names.push(this.name());
    if (!this.accept('=')) return `let ${names.map((name) => this.define(name)).join()};`;
    const values = this.expressions();
    // The variables are defined after the values are compiled, so they are not in scope there.
    const variables = names.map((name) => this.define(name));
    if (names.length === 1 && values.length === 1) return `let ${variables[0]}=${one(values[0]!)};`;
    return `let [${variables.join()}]=${listOf(values)};`;
  }

  private expressionStatement(): string {
    const first = this.suffixed();
    if (!this.is('=') && !this.is(',')) {
      if (first.isMultiValue && first.code !== 'w') return `${first.code};`;
      return this.tokens.fail('syntax error');
    }
    const targets = [first];
    while (this.accept(',')) targets.push(this.suffixed());
    if (targets.some(({ target }) => target === undefined)) this.tokens.fail('syntax error');
    this.expect('=');
    const values = this.expressions();
    if (targets.length === 1 && values.length === 1) return assign(first, one(values[0]!));
    const temporary = this.temporary();
    // In a multiple assignment, all tables and keys are evaluated before anything is assigned.
    let targetCode = '';
    const assignments = targets.map(({ code, target }, index) => {
      if (typeof target === 'string') return assign({ code, target }, `${temporary}[${index}]`);
      const parts = [this.temporary(), this.temporary()] as const;
      targetCode += `[${parts.join()}]=[${target!.join()}];`;
      return assign({ code, target: parts }, `${temporary}[${index}]`);
    });
    return `${targetCode}${temporary}=${listOf(values)};${assignments.reverse().join('')}`;
  }

  // ------------------------------------------------------------------------ Compiling expressions

  private condition(): string {
    return `o.isTrue(${this.single()})`;
  }

  private single(): string {
    return one(this.expression());
  }

  private list(): string {
    return listOf(this.expressions());
  }

  private expressions(): Expression[] {
    const found = [this.expression()];
    while (this.accept(',')) found.push(this.expression());
    return found;
  }

  /**
   * Compiles an expression by precedence climbing.
   * @param priority Operators with this or a lower precedence are left to the caller.
   */
  private expression(priority = 0): Expression {
    if (++this.depth > DEPTH_MAX) this.tokens.fail('chunk has too many syntax levels');
    let left = this.unary();
    for (;;) {
      const { kind, text } = this.tokens.next;
      const found = kind === 'sign' || kind === 'keyword' ? operatorOf(text) : undefined;
      if (found === undefined || found[0] <= priority) break;
      this.tokens.take();
      const [, binding, name] = found;
      const right = () => one(this.expression(binding));
      if (name !== '') left = { code: `o.${name}(${one(left)},${right()})` };
      else {
        const temporary = this.temporary();
        const condition = `o.isTrue(${temporary}=${one(left)})`;
        left = {
          code:
            text === 'and'
              ? `(${condition}?${right()}:${temporary})`
              : `(${condition}?${temporary}:${right()})`,
        };
      }
    }
    this.depth--;
    return left;
  }

  private unary(): Expression {
    const of = () => one(this.expression(UNARY_PRIORITY));
    if (this.accept('not')) return { code: `!o.isTrue(${of()})` };
    if (this.accept('-')) return { code: `o.negate(${of()})` };
    if (this.accept('#')) return { code: `o.length(${of()})` };
    return this.simple();
  }

  private simple(): Expression {
    const { kind, text } = this.tokens.next;
    if (kind === 'number') return { code: `(${numberOf(this.tokens.take())})` };
    if (kind === 'text') return { code: this.constant(this.tokens.take().text) };
    if (kind === 'keyword' && /^(?:nil|true|false)$/.test(text)) {
      return { code: this.tokens.take().text === 'nil' ? 'undefined' : text };
    }
    if (this.accept('...')) {
      if (!this.frame.hasVarargs) this.tokens.fail("cannot use '...' outside a vararg function");
      return { code: 'w', isMultiValue: true };
    }
    if (this.accept('function')) return { code: this.functionBody(false) };
    return this.is('{') ? this.table() : this.suffixed();
  }

  /** Compiles a variable or a parenthesized expression, followed by any index and call suffixes. */
  private suffixed(): Expression {
    let found: Expression;
    if (this.accept('(')) {
      found = { code: this.single() };
      this.expect(')');
    } else {
      if (this.tokens.next.kind !== 'name') this.tokens.fail('unexpected symbol');
      found = this.variable(this.name());
    }
    for (;;) {
      if (this.accept('.')) found = this.member(one(found), this.constant(this.name()));
      else if (this.accept('[')) {
        found = this.member(one(found), this.single());
        this.expect(']');
      } else if (this.accept(':')) {
        const name = this.constant(this.name());
        found = this.call('callMethod', `${one(found)},${name},${this.args()}`);
      } else if (this.is('(') || this.is('{') || this.tokens.next.kind === 'text') {
        found = this.call('call', `${one(found)},${this.args()}`);
      } else return found;
    }
  }

  /** Compiles the arguments of a call. */
  private args(): string {
    if (this.tokens.next.kind === 'text') return `[${this.constant(this.tokens.take().text)}]`;
    if (this.is('{')) return `[${this.table().code}]`;
    if (!this.accept('(')) this.tokens.fail('function arguments expected');
    if (this.accept(')')) return '[]';
    const list = this.list();
    this.expect(')');
    return list;
  }

  private table(): Expression {
    this.expect('{');
    const listed: Expression[] = [];
    const pairs: string[] = [];
    while (!this.is('}')) {
      if (this.accept('[')) {
        const key = this.single();
        this.expect(']');
        this.expect('=');
        pairs.push(`[${key},${this.single()}]`);
      } else {
        const { next, count } = this.tokens;
        const value = this.expression();
        const isName = next.kind === 'name' && this.tokens.count === count + 1;
        const isKey = isName && this.accept('=');
        if (isKey) pairs.push(`[${this.constant(next.text)},${this.single()}]`);
        else listed.push(value);
      }
      if (!this.accept(',') && !this.accept(';')) break;
    }
    this.expect('}');
    return { code: `o.table(${listOf(listed)},[${pairs.join()}])` };
  }

  private functionBody(isMethod: boolean): string {
    const parameters = isMethod ? ['self'] : [];
    let hasVarargs = false;
    this.expect('(');
    while (!this.is(')') && !hasVarargs) {
      hasVarargs = this.accept('...');
      if (!hasVarargs) parameters.push(this.name());
      if (!this.accept(',')) break;
    }
    this.expect(')');
    const body = this.body({ hasVarargs, temporaries: [], localCount: 0 }, parameters);
    this.expect('end');
    return this.function(body);
  }
}

function operatorOf(text: string) {
  return Object.hasOwn(binary, text) ? binary[text] : undefined;
}

/**
 * Compiles a numeric literal. It is reformatted, so that no source text reaches the generated code.
 */
function numberOf({ text, line }: Token): string {
  const value = Number(text);
  if (Number.isNaN(value))
    throw new LuaError(`user_script:${line}: malformed number near '${text}'`);
  return value === Number.POSITIVE_INFINITY ? '1/0' : String(value);
}

function one({ code, isMultiValue }: Expression): string {
  return isMultiValue ? `${code}[0]` : code;
}

/** Compiles an expression list. As in Lua, only the last expression expands to multiple values. */
function listOf(expressions: readonly Expression[]): string {
  const last = expressions.length - 1;
  if (last === 0 && expressions[0]!.isMultiValue) return expressions[0]!.code;
  const codes = expressions.map((each, index) =>
    each.isMultiValue && index === last ? `...${each.code}` : one(each),
  );
  return `[${codes.join()}]`;
}

function assign({ target }: Expression, value: string): string {
  return typeof target === 'string'
    ? `${target}=${value};`
    : `o.setIndex(${target!.join()},${value});`;
}
