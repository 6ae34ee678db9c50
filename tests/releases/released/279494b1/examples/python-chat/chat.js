// Shows the answer whose key is in the address, so a reload shows it again.

const element = (id) => document.getElementById(id);
let source = null;

async function post(path, form) {
  const body = JSON.stringify(Object.fromEntries(new FormData(form)));
  const response = await fetch(path, { method: "POST", headers: { "content-type": "application/json" }, body });
  const answer = await response.json();
  if (!response.ok) throw new Error(answer.detail);
  return answer;
}

function onSubmit(id, send) {
  element(id).addEventListener("submit", (event) => {
    event.preventDefault();
    element("error").textContent = "";
    send(event.target).catch((error) => { element("error").textContent = error.message; });
  });
}

/** Each step has a paragraph. */
function paragraphOf(step) {
  return element(step) ?? element("text").appendChild(Object.assign(document.createElement("p"), { id: step }));
}

function show({ type, step, status, value }) {
  if (type === "output") paragraphOf(step).append(value);
  // The step runs again, for example after its worker has died.
  if (type === "retry") paragraphOf(step).replaceChildren();
  if (type === "progress" || type === "end") {
    element("status").textContent = status ?? value;
    element("approve").hidden = value !== "waiting for approval";
  }
  if (type === "end") source.close();
}

function follow() {
  source?.close();
  element("text").replaceChildren();
  element("status").textContent = "";
  element("approve").hidden = true;
  if (location.hash === "") return;
  source = new EventSource(`/answers/${location.hash.slice(1)}`);
  source.addEventListener("message", (event) => show(JSON.parse(event.data)));
}

onSubmit("ask", async (form) => { location.hash = await post("/answers", form); });
onSubmit("approve", (form) => post(`/answers/${location.hash.slice(1)}/approval`, form));
window.addEventListener("hashchange", follow);
follow();
