// Amounts as people read and type them. The digits of a currency come from the server: browsers have other ones for
// some currencies.

/* global CURRENCY_DIGITS */
/* exported money, parseAmount, typedAmount */

/** An amount in minor units, with its currency. */
function money({ amount, currency }) {
  return formatAmount(amount, currency, { style: "currency", currency });
}

/** An amount as the first value of an input. */
function typedAmount({ amount, currency }) {
  return formatAmount(amount, currency, { useGrouping: false, numberingSystem: "latn" });
}

/** A format is slow to create, and a long order shows thousands of amounts. */
const amountFormats = new Map();

function formatAmount(amount, currency, options) {
  const digits = CURRENCY_DIGITS[currency];
  const name = `${currency} ${options.style}`;
  const format = amountFormats.get(name) ?? new Intl.NumberFormat(undefined, { ...options, minimumFractionDigits: digits, maximumFractionDigits: digits });
  amountFormats.set(name, format);
  // An amount has at most 15 digits, so the quotient is shown exactly.
  return format.format(amount / 10 ** digits);
}

/** Reads `12.50`, `12,50`, `1,200.50` or `1.200,50` as minor units. Throws if the text could mean two amounts. */
function parseAmount(text, currency) {
  const digits = CURRENCY_DIGITS[currency];
  const example = typedAmount({ amount: 1250, currency });
  const plain = /^(\d*)(?:([.,])(\d+))?$/.exec(text.trim());
  const grouped = /^(\d{1,3}(?:,\d{3})+)(\.)(\d+)$/.exec(text.trim()) ?? /^(\d{1,3}(?:\.\d{3})+)(,)(\d+)$/.exec(text.trim());
  const [all, whole, mark, fraction = ""] = plain ?? grouped ?? [];
  if (!all) throw new Error(`Enter an amount such as ${example}.`);
  // Three digits after a mark can be thousands, unless the currency has that many and this is the browser's decimal mark.
  if (/^[1-9]\d{0,2}[.,]\d{3}$/.test(all) && !(digits >= 3 && example.includes(mark))) {
    throw new Error(`${all} can mean two amounts. Enter it without a thousands separator, such as ${example}.`);
  }
  if (fraction.length > digits) throw new Error(`${currency} has ${digits === 0 ? "no" : digits} decimal places.`);
  return Number(whole.replace(/\D/g, "") + fraction.padEnd(digits, "0"));
}
