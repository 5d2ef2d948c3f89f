/**
 * The recursive descent parser for conditions. Expressions and PartiQL share it, and each adds its
 * own operands, tests and error messages.
 *
 * ```
 * or      = and { OR and }
 * and     = not { AND not }
 * not     = NOT not | test
 * test    = term [ comparator term | BETWEEN term AND term | IN list ]
 * ```
 *
 * Parentheses can contain a condition or an operand, which is unknown until they are parsed. Both
 * are therefore nodes, and each rule checks that it received the kind that it expects.
 */
import { describeCount, describeMisuse, problemOf } from './condition-checks.ts';
import { type Condition, isPredicateName, type Node, type Operand } from './condition-nodes.ts';
import type { TokenReader } from './token-reader.ts';

/** A placeholder for an invalid operand, whose error has been deferred. */
const NO_OPERAND: Operand = { kind: 'value', value: { NULL: true } };

export abstract class ConditionGrammar<Reader extends TokenReader<string>> {
  protected readonly reader: Reader;

  constructor(reader: Reader) {
    this.reader = reader;
  }

  /** Parses an operand or a parenthesized expression. */
  protected abstract readTerm(): Node;
  /** Parses the list after `IN`. */
  protected abstract readOptions(): readonly Operand[];
  /**
   * Records an error that is thrown after parsing.
   * @param kind `operand` for an invalid operand, or `misuse` for a function in a position that
   * does not allow it.
   */
  protected abstract deferError(problem: string, kind: 'operand' | 'misuse'): void;

  /** @throws {DynamoError} ValidationException */
  readCondition(): Condition {
    return this.asCondition(this.readOr());
  }

  protected readOr(): Node {
    return this.readChain('or', () => this.readChain('and', () => this.readNot()));
  }

  private readChain(kind: 'and' | 'or', readPart: () => Node): Node {
    const first = readPart();
    const keyword = kind.toUpperCase();
    if (!this.reader.takeKeyword(keyword)) return first;
    const conditions = [this.asCondition(first)];
    do conditions.push(this.asCondition(this.reader.afterOperator(readPart)));
    while (this.reader.takeKeyword(keyword));
    return { kind, conditions };
  }

  private readNot(): Node {
    if (!this.reader.takeKeyword('NOT')) return this.readTest(this.readTerm());
    this.reader.countOperator();
    return { kind: 'not', condition: this.asCondition(this.readNot()) };
  }

  /**
   * Parses the rest of a test after its first operand. Returns that operand if no operator follows.
   */
  protected readTest(first: Node): Node {
    const { reader } = this;
    const comparator = reader.takeComparator();
    if (comparator !== null) {
      const operands = [this.asOperand(first), reader.afterOperator(this.readOperand)] as const;
      return this.checked({ kind: 'compare', comparator, operands });
    }
    if (reader.takeKeyword('BETWEEN')) {
      const low = reader.afterOperator(this.readOperand);
      this.expectAnd();
      const operands = [this.asOperand(first), low, this.readOperand()] as const;
      return this.checked({ kind: 'between', operands });
    }
    if (!reader.takeKeyword('IN')) return first;
    const options = reader.afterOperator(() => this.readOptions());
    return this.checked({ kind: 'in', operand: this.asOperand(first), options });
  }

  protected expectAnd(): void {
    if (!this.reader.takeKeyword('AND')) throw this.reader.unexpected();
  }

  protected readonly readOperand = (): Operand => this.asOperand(this.readTerm());

  /**
   * Returns the node for a function call.
   * @param onUnknown Called if conditions have no function with this name.
   */
  protected functionOf(name: string, operands: readonly Operand[], onUnknown: () => void): Node {
    if (name === 'size') {
      if (operands.length !== 1) this.deferError(describeCount(name, operands.length), 'operand');
      return this.checked({ kind: 'size', operand: operands[0] ?? NO_OPERAND });
    }
    if (isPredicateName(name)) return this.checked({ kind: 'predicate', name, operands });
    onUnknown();
    return { kind: 'predicate', name: 'attribute_exists', operands };
  }

  protected checked<T extends Node>(node: T): T {
    const problem = problemOf(node);
    if (problem !== null) this.deferError(problem, 'operand');
    return node;
  }

  protected asCondition(node: Node): Condition {
    if (node.kind === 'path' || node.kind === 'value') throw this.reader.unexpected();
    if (node.kind !== 'size') return node;
    this.deferError(describeMisuse('size'), 'misuse');
    return { kind: 'predicate', name: 'attribute_exists', operands: [] };
  }

  protected asOperand(node: Node): Operand {
    if (node.kind === 'path' || node.kind === 'value' || node.kind === 'size') return node;
    if (node.kind !== 'predicate') throw this.reader.unexpected();
    this.deferError(describeMisuse(node.name), 'misuse');
    return NO_OPERAND;
  }
}
