// The error of a task: its summary, and its text with the lines of a Python traceback marked.

/* global h */
/* exported errorSummary, showError */

const FRAME_LINE = /^[\s|]*File ".*", line \d+/;
const JOINING_LINE = /^[\s|+]*((Exception Group )?Traceback \(most recent|During handling of|The above exception)|^[\s+]*-+[-+\d ]*$/;
const EXCEPTION_LINE = /^(\s*\| |\s*(Error \d+: |Caused by |While handling ))?[A-Za-z_][\w.<>]*(:|$)/;

function kindOf(line) {
  if (FRAME_LINE.test(line) || JOINING_LINE.test(line)) return "quiet";
  return EXCEPTION_LINE.test(line) ? "bad" : null;
}

/** The line that names the error. Python's own format has it last, and workers put it first. */
function errorSummary(error) {
  const lines = error.split("\n").filter((line) => line.trim() !== "");
  return (JOINING_LINE.test(lines[0] ?? "") ? lines.findLast((line) => kindOf(line) === "bad") : null) ?? lines[0] ?? "";
}

function showError(error) {
  const summary = errorSummary(error);
  const lines = error.trimEnd().split("\n").filter((line, at) => at > 0 || line !== summary);
  return h("div", { class: "stack tight" }, h("p", { class: "notice bad" }, summary),
    lines.length > 0 && h("pre", { class: "text", tabindex: 0 }, lines.map((line) => h("span", { class: kindOf(line) }, `${line}\n`))));
}
