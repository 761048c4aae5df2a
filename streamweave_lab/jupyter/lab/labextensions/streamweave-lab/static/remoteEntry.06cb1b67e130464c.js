(window._JUPYTERLAB ??= {})["streamweave-lab"] = {
  init(scope) { this.scope = scope; },
  async get() {
    const [packages, module] = [{}, {}];
    await Promise.all(["@jupyterlab/application","@jupyterlab/apputils","@jupyterlab/coreutils","@jupyterlab/launcher","@jupyterlab/notebook","@jupyterlab/services","@jupyterlab/settingregistry","@jupyterlab/statusbar","@jupyterlab/ui-components","@lumino/polling","@lumino/signaling","@lumino/widgets"].map(async (name) => {
      const versions = Object.values(this.scope[name] ?? {});
      packages[name] = (await (versions.find((version) => version.loaded) ?? versions[0])?.get())?.() ?? {};
    }));
    ((require) => {
"use strict";var X=Object.defineProperty;var _e=Object.getOwnPropertyDescriptor;var Be=Object.getOwnPropertyNames;var Je=Object.prototype.hasOwnProperty;var ze=(n,e)=>{for(var t in e)X(n,t,{get:e[t],enumerable:!0})},De=(n,e,t,o)=>{if(e&&typeof e=="object"||typeof e=="function")for(let r of Be(e))!Je.call(n,r)&&r!==t&&X(n,r,{get:()=>e[r],enumerable:!(o=
_e(e,r))||o.enumerable});return n};var Ue=n=>De(X({},"__esModule",{value:!0}),n);var pt={};ze(pt,{default:()=>ut});module.exports=Ue(pt);var H=require("@jupyterlab/application"),ne=require("@jupyterlab/apputils"),Ae=require("@jupyterlab/launcher"),oe=require("@jupyterlab/notebook"),
qe=require("@jupyterlab/settingregistry"),Fe=require("@jupyterlab/statusbar");var ie=require("@jupyterlab/ui-components"),T=new ie.LabIcon({name:"streamweave-lab:graph",svgstr:`<svg xmlns="http://www.w3.org/2000/svg" width="16" viewBox="0 0 24 24">
    <path class="jp-icon3" fill="none" style="fill:none" stroke="#616161" stroke-width="2" d="M5 12c8 0 5-7 14-7M5 12c8 0 5 7 14 7"/>
    <path class="jp-icon3" fill="#616161" d="M1 8.5h7v7H1zM16 1.5h7v7h-7zM16 15.5h7v7h-7z"/></svg>`});function l(n,e,...t){let o=document.createElement(n);return o.className=`sw-lab-${e}`,o.append(...t),
o}function v(n,e,t="button"){let o=l("button",t,n);return o.addEventListener("click",e),o}function h(n,e){n.textContent!==e&&(n.textContent=e)}function R(n,e,t){let o=new Map;return r=>{let s=o;o=new Map(
r.map(i=>[e(i),s.get(e(i))??t(i)]));for(let[i,a]of s)o.has(i)||a.node.remove();[...o.values()].forEach((i,a)=>{i.update(r[a]),n.children[a]!==i.node&&n.insertBefore(i.node,n.children[a]??null)})}}var ae=`.sw-lab-panel,
.sw-lab-tab {
  box-sizing: border-box;
  background: var(--jp-layout-color1);
  color: var(--jp-ui-font-color1);
  font: var(--jp-ui-font-size1) / 1.5 var(--jp-ui-font-family);
  outline: none;
  &.lm-Widget {
    overflow: auto;
  }
}
.sw-lab-panel {
  min-width: var(--jp-sidebar-min-width);
  height: 100%;
  & :where(h2, h3, p, ul) {
    margin: 0;
    overflow-wrap: anywhere;
  }
}
.sw-lab-tab {
  scrollbar-gutter: stable; /* a scroll bar that comes with the drawer must not move the nodes */
}
.sw-lab-tab:not(:has(> .sw-console)) {
  padding: 12px;
}
.sw-lab-tab > .sw-console {
  box-sizing: border-box;
  width: 100%;
  min-height: 100%;
  margin: 0;
  border: 0;
  border-radius: 0;
}
body > .sw-lab-tab {
  position: fixed;
  inset: 0;
}
.sw-lab-title {
  padding: 8px 12px;
  border-bottom: 1px solid var(--jp-border-color2);
  font-size: var(--jp-ui-font-size0);
  letter-spacing: 1px;
  text-transform: uppercase;
}
.sw-lab-place {
  padding: 3px 12px;
  background: var(--jp-layout-color2);
  font: inherit;
}
.sw-lab-runs {
  padding: 0;
  list-style: none;
}
.sw-lab-run,
.sw-lab-empty,
.sw-lab-silent:not(:empty) {
  padding: 8px 12px;
  border-bottom: 1px solid var(--jp-border-color2);
}
.sw-lab-head {
  display: flex;
  align-items: baseline;
  justify-content: space-between;
  gap: 8px;
}
.sw-lab-name,
.sw-lab-notebook {
  max-width: 100%;
  overflow: hidden;
  text-overflow: ellipsis;
  white-space: nowrap;
}
.sw-lab-state {
  flex: none;
  max-width: 65%;
}
.sw-lab-quiet {
  font-size: 12px;
  font-variant-numeric: tabular-nums;
  opacity: 0.8;
}
.sw-lab-why {
  display: -webkit-box;
  overflow: hidden;
  font-size: 12px;
  -webkit-box-orient: vertical;
  -webkit-line-clamp: 4;
}
.sw-lab-figures:not(:empty) {
  display: grid;
  grid-template-columns: 1fr 1fr;
  gap: 8px;
  margin: 6px 0;
}
.sw-lab-value {
  display: block;
  font-size: 17px;
  font-variant-numeric: tabular-nums;
  font-weight: 600;
  line-height: 1.2;
  white-space: nowrap;
}
.sw-lab-incident,
.sw-lab-why:is([data-tone="failed"], [data-tone="trouble"]):not(:empty) {
  margin: 4px 0;
  padding: 0 6px;
  border-left: 3px solid var(--sw-lab-tone, var(--jp-warn-color1));
  border-radius: 0 3px 3px 0;
  background: color-mix(in srgb, var(--sw-lab-tone, var(--jp-warn-color1)) 12%, transparent);
  font-size: 12px;
  &[data-tone="failed"] {
    --sw-lab-tone: var(--jp-error-color1);
  }
  &[data-quiet] {
    --sw-lab-tone: var(--jp-border-color1);
  }
}
.sw-lab-cause {
  padding: 3px 0;
  overflow-wrap: anywhere;
  cursor: pointer;
}
.sw-lab-sentence {
  padding-bottom: 4px;
  white-space: pre-line;
}
.sw-lab-switch:not([hidden]) {
  display: flex;
  align-items: center;
  gap: 4px;
  padding: 8px;
  font-size: 12px;
  accent-color: var(--jp-brand-color1);
}
.sw-lab-question {
  max-width: 80ch;
}
.sw-lab-warning {
  border-left: 3px solid var(--jp-error-color1);
  font-weight: 600;
  margin: 0 0 8px;
  padding-left: 8px;
}
.sw-lab-buttons {
  display: flex;
  flex-wrap: wrap;
  gap: 0 4px;
}
.sw-lab-verbs {
  display: contents;
}
.sw-lab-button,
.sw-lab-name,
.sw-lab-notebook,
.sw-lab-light {
  min-height: 24px;
  padding: 0;
  border: 0;
  background: none;
  color: var(--jp-ui-font-color1);
  font: inherit;
  &:enabled:hover {
    background: var(--jp-layout-color2);
    cursor: pointer;
  }
  &:focus-visible {
    outline: 2px solid var(--jp-brand-color1);
    outline-offset: -1px;
  }
}
.sw-lab-name {
  font-weight: 600;
}
.sw-lab-notebook {
  display: block;
}
.sw-lab-button {
  margin-top: 4px;
  padding: 0 6px;
  border: 1px solid var(--jp-border-color1);
  border-radius: 3px;
  font-size: 12px;
}
.sw-lab-status {
  display: flex;
  align-items: center;
}
.sw-lab-light {
  padding: 0 6px;
  font: var(--jp-ui-font-size1) var(--jp-ui-font-family);
  white-space: nowrap;
  &:empty {
    display: none;
  }
}

/* Each tone has a shape of its own, and only trouble has a colour. */
.sw-lab-state,
.sw-lab-light {
  &::before {
    content: "";
    display: inline-block;
    box-sizing: border-box;
    width: 10px;
    height: 10px;
    margin-right: 5px;
    border: 5px solid;
  }
  &[data-tone="running"]::before {
    border-radius: 50%;
  }
  &[data-tone="paused"]::before {
    border-width: 0 3px;
  }
  &[data-tone="ended"]::before {
    border-width: 1px;
  }
  &[data-tone="trouble"]::before {
    color: var(--jp-warn-color0);
    clip-path: polygon(50% 0, 100% 100%, 0 100%);
  }
  &[data-tone="failed"]::before {
    color: var(--jp-error-color1);
    rotate: 45deg;
  }
}

.jp-OutputArea .jp-OutputArea-child > .jp-OutputArea-output[data-sw-replaced] {
  display: none;
}
.sw-lab-picture {
  color: var(--jp-ui-font-color1);
  & > p {
    margin: 6px 0;
  }
}
`;var le=require("@lumino/widgets");var Ge={failed:"failed",trouble:"in trouble",running:"running",paused:"paused",ended:"ended"};function de(n,e){let t=v("",e,"light");t.title="Show the Streamweave runs";let o=new le.Widget({node:l("di\
v","status",t)});return o.id="streamweave-light",n.changed.connect(()=>{let r=n.kernels.flatMap(i=>i.runs?.map(a=>a.tone)??["trouble"]),s=Object.entries(Ge).filter(([i])=>r.includes(i));h(t,s.map(([i,
a])=>`${r.filter(c=>c===i).length} ${a}`).join(", ")),t.dataset.tone=s[0]?.[0]??"ended"}),o}var M=require("@jupyterlab/apputils"),xe=require("@jupyterlab/coreutils");var ce="streamweave-lab:told";var A=class{constructor(e=()=>localStorage){this.storage=e}storage;told=new Set;take(e,t){let o=e.tone==="failed",r={id:`${e.key} ${e.started} failed`,text:e.why},i=(e.findings??[]).filter(({quiet:p})=>!p).
map(({id:p,text:f})=>({id:`${e.series??e.key} ${p}`,text:f})),a=(o?[r]:i).filter(({id:p})=>this.isNew(p));if(!a.length)return"";let c=a.length===1?"has an incident":`has ${a.length} new incidents`,[d]=a[0].
text.split(`
`),u=`${e.name}${t&&` in ${t}`} ${o?"has failed":c}: ${d}`;return u.length>140?`${u.slice(0,139).replace(/\s\S{0,20}$/,"")}\u2026`:u}isNew(e){if(this.told.has(e))return!1;this.told.add(e);try{let t=this.
storage().getItem(ce)?.split(`
`)??[];if(t.includes(e))return!1;this.storage().setItem(ce,[...t,e].slice(-2e3).join(`
`))}catch{}return!0}};var ue=require("@jupyterlab/coreutils"),q=require("@jupyterlab/services"),S=class extends Error{};async function y(n,e){let t=q.ServerConnection.makeSettings(),o=`${ue.URLExt.join(t.baseUrl,"streamwea\
ve",n)}?no_track_activity=1`,r=e?{method:"POST",body:JSON.stringify(e)}:{},s=await q.ServerConnection.makeRequest(o,r,t).catch(()=>{throw new Error("Jupyter's server does not answer.")});if(s.status===
404)throw new Error("Jupyter's server has not loaded streamweave_lab. Restart the server.");if(!s.ok)throw await q.ServerConnection.ResponseError.create(s);let i=await s.json();if(i.refused)throw i.again?
new S(i.refused):new Error(i.refused);return i}function x(n,e){return y(`kernels/${encodeURIComponent(n)}`,e)}function g(n){return n instanceof Error?n.message:String(n)}var he=require("@jupyterlab/apputils"),V=require("@jupyterlab/coreutils"),Z=require("@lumino/widgets");var me=require("@jupyterlab/services");var F=class{constructor(e,t){this.kernel=e;this.opened=t;e.iopubMessage.connect((o,r)=>this.receive(r)),e.statusChanged.connect((o,r)=>{["restarting","autorestarting","dead"].includes(r)&&this.emit("c\
omm:close")})}kernel;opened;listeners=new Map;sent=Promise.resolve();receive(e){if(e.header.msg_type==="shutdown_reply"&&this.emit("comm:close"),!me.KernelMessage.isCommMsgMsg(e)||e.content.comm_id!==
this.opened.model)return;let{method:t,content:o}=e.content.data;t==="custom"&&this.emit("msg:custom",o,(e.buffers??[]).map(pe))}get(e){let{state:t,binary:o}=this.opened;return e in o?pe(Uint8Array.from(
atob(o[e]),r=>r.charCodeAt(0))):t[e]}on(e,t){this.listeners.set(e,(this.listeners.get(e)??new Set).add(t))}off(e,t){this.listeners.get(e)?.delete(t)}send(e){this.sent=this.sent.then(()=>x(this.kernel.
id,{do:"send",model:this.opened.model,content:e})).catch(()=>this.emit("comm:close"))}emit(e,...t){for(let o of this.listeners.get(e)??[])o(...t)}};function pe(n){return ArrayBuffer.isView(n)?new DataView(
n.buffer,n.byteOffset,n.byteLength):new DataView(n)}var I="streamweave:open-run",$=({series:n,name:e})=>n??e,W=(n,{key:e,name:t,series:o})=>({kernel:n,run:e,name:t,series:o}),_=n=>`streamweave-run-${n.kernel}-${encodeURIComponent($(n))}`,K=class extends Z.Widget{constructor(t,o,r){
super({node:l("div","tab")});this.kernels=t;this.runs=o;this.target=r;this.id=_(r),this.node.tabIndex=-1,this.node.toggleAttribute("data-sw-fill",!0),this.title.icon=T,this.title.closable=!0,this.showRun(
r),o.changed.connect(this.follow,this)}kernels;runs;target;failed=!1;cleanups=[];turn=0;showRun(t){if(this.turn>0&&t.run===this.target.run&&!this.failed)return;this.closeConsole(),this.target=t,this.failed=
!1,this.title.label=t.name,this.node.replaceChildren("The console is being opened.");let{turn:o}=this;this.open(o).catch(r=>{o===this.turn&&(this.closeConsole(),this.failed=!0,r instanceof S&&this.showRun(
t),this.node.replaceChildren(g(r)))})}dispose(){this.closeConsole(),this.runs.watch(this,!1),super.dispose()}onAfterAttach(){this.runs.watch(this,this.isVisible)}onAfterShow(){this.runs.watch(this,!0)}onAfterHide(){
this.runs.watch(this,!1)}onCloseRequest(){this.dispose()}onActivateRequest(){this.node.focus()}follow(){let{target:t}=this,o=this.runs.kernels.find(({id:s})=>s===t.kernel)?.runs??[];if(o.some(({key:s})=>s===
t.run))return;let r=o.find(s=>$(s)===$(t));r&&this.showRun({...t,run:r.key,name:r.name})}closeConsole(){this.turn+=1;for(let t of this.cleanups.splice(0).reverse())t?.()}async open(t){let{kernels:o}=this,
r=await o.findById(this.target.kernel);if(!r)throw new Error("The kernel of this run has ended.");if(t!==this.turn)return;let s=o.connectTo({model:r,handleComms:!1});this.cleanups.push(()=>s.dispose()),
await Qe(s);let i=[],a=(f,w)=>i.push(w);s.iopubMessage.connect(a);let c=await x(s.id,{do:"open",run:this.target.run}),d=URL.createObjectURL(new Blob([String(c.state._esm)],{type:"text/javascript"})),u=(await import(d).
finally(()=>URL.revokeObjectURL(d))).default();if(t!==this.turn)return;let p=new F(s,c);this.node.replaceChildren(l("style","style",String(c.state._css))),this.cleanups.push(u.initialize({model:p}),u.
render({model:p,el:this.node})),s.iopubMessage.disconnect(a);for(let f of i.splice(0))p.receive(f)}};function Qe(n){return new Promise(e=>{n.info.then(e),n.connectionStatusChanged.connect((t,o)=>o==="\
connected"&&setTimeout(e,1e3))})}function fe(n,e,t){let o=new he.WidgetTracker({namespace:"streamweave-runs"});n.commands.addCommand(I,{execute:r=>{let s=o.find(i=>i.id===_(r));s?s.showRun(r):(s=new K(
n.serviceManager.kernels,e,r),n.shell.add(s,"main"),o.add(s)),n.shell.activateById(s.id)}}),t?.restore(o,{command:I,args:r=>r.target,name:r=>r.id})}function we(n,e){n.commands.addCommand(I,{execute:a=>{
let{kernel:c,run:d,name:u}=a,p=new URLSearchParams({streamweave:d,kernel:c,name:u,series:$(a)});window.open(`${V.URLExt.join(V.PageConfig.getBaseUrl(),"tree")}?${p}`)}});let{streamweave:t,kernel:o,name:r,
series:s}=Object.fromEntries(new URLSearchParams(location.search));if(!t||!o)return;let i=new K(n.serviceManager.kernels,e,{kernel:o,run:t,name:r,series:s});i.addClass("jp-ThemedContainer"),i.node.setAttribute(
"role","main"),Z.Widget.attach(i,document.body),n.shell.node.style.display="none",n.restored.then(()=>{document.title=r})}var be=require("@jupyterlab/notebook");var O="application/vnd.jupyter.widget-view+json";function E({data:n}){return String(n[O].model_id)}function ge(n,e){let t=new WeakSet,o=s=>{if(s.isDisposed||s.model.type!=="code"||t.has(s))return;t.add(
s);let i=s.outputArea,a=()=>{i.isDisposed||i.widgets.forEach((c,d)=>{let u=i.model.get(d),p=c.widgets?.find(f=>"renderModel"in f);!u?.data[O]||!p||t.has(p)||(t.add(p),e({renderer:p,output:u,area:i}))})};
i.model.changed.connect(()=>queueMicrotask(a),i),a()},r=()=>queueMicrotask(()=>n.widgets.forEach(o));n.model?.cells.changed.connect(r,n),r()}function P(n,e){return[...n.serviceManager.sessions.running()].find(t=>t.kernel?.id===e)}function ve(n,e){let t=P(n,e)?.path;return[...n.shell.widgets("main")].filter(({sessionContext:o})=>o&&(o.session?.
kernel?.id===e||o.path===t))}function ye(n,e){let t=_(e);return document.getElementById(t)?.parentElement===document.body?!0:[...[...n.shell.widgets("main")].filter(r=>r.id===t),...ve(n,e.kernel)].some(
r=>r.isVisible)}async function B(n,e){let t=ve(n,e.kernel).find(o=>o instanceof be.NotebookPanel);if(t){n.shell.activateById(t.id);let o=await x(e.kernel,{do:"open",run:e.run}).catch(()=>null);if(!t.isVisible||
o&&await Ye(t,o.model))return}await n.commands.execute(I,e)}async function Ye({content:n},e){for(let[t,o]of n.widgets.entries()){if(o.model.type!=="code")continue;let r=o.outputArea,i=Array.from({length:r.
model.length},(a,c)=>r.model.get(c)).findIndex(a=>a.data[O]&&E(a)===e);if(!(i<0))return n.activeCellIndex=t,o.outputHidden=!1,await n.scrollToCell(o,"start"),r.widgets[i]?.node.scrollIntoView({block:"\
start"}),!0}return!1}var b="streamweave:notify",Xe=3e4,J=class{constructor(e,t,o){this.app=e;this.runs=t;this.settings=o;e.commands.addCommand(b,{label:"Notify of failures and incidents",isToggled:()=>this.isOn,execute:()=>this.
turn(!this.isOn)}),o.changed.connect(()=>{e.commands.notifyCommandChanged(b),this.look()}),t.changed.connect(()=>this.look()),this.look()}app;runs;settings;news=new A;shown=new Map;get isOn(){return this.
settings.composite.notify===!0}turn(e){return this.settings.set("notify",e).catch(t=>(0,M.showErrorMessage)("The setting was not saved",g(t)))}look(){if(!document.hidden){for(let{id:e,runs:t=[]}of this.
runs.kernels){let o=xe.PathExt.basename(P(this.app,e)?.name??"");for(let r of t){let s=W(e,r),i=this.news.take(r,o);!this.isOn||ye(this.app,s)?this.withdraw(r.key):i&&this.tell(r,s,i)}}this.withdrawThoseOfGoneRuns()}}tell(e,t,o){
let r=[{label:"Show",displayType:"accent",callback:()=>{B(this.app,t)}},{label:"Turn off",caption:"Turn off these notifications. The side panel Streamweave runs turns them on again.",displayType:"link",
callback:()=>{this.turn(!1)}}];this.withdraw(e.key);let s=e.tone==="failed"?"error":"warning";this.shown.set(e.key,M.Notification.emit(o,s,{actions:r,autoClose:Xe}))}withdrawThoseOfGoneRuns(){let{problem:e,
kernels:t}=this.runs;if(e||t.some(({refused:r})=>r))return;let o=t.flatMap(({runs:r=[]})=>r.map(({key:s})=>s));for(let r of this.shown.keys())o.includes(r)||this.withdraw(r)}withdraw(e){let t=this.shown.
get(e);t&&M.Notification.dismiss(t),this.shown.delete(e)}};function ke({renderer:n,output:e},t){let{node:o}=n,r=new MutationObserver(()=>{!(o.childElementCount===0&&o.textContent?.endsWith("model not found"))||!t.session?.kernel?.hasComm(E(e))||(r.disconnect(),
n.removeClass("jupyter-widgets"),n.renderModel(e))});r.observe(o,{childList:!0}),n.disposed.connect(()=>r.disconnect())}var k=require("@jupyterlab/apputils"),ee=require("@lumino/widgets");var Te=require("@jupyterlab/apputils"),z=require("@jupyterlab/coreutils"),Re=require("@jupyterlab/notebook");var C="streamweave:quickstart",Ie="streamweave-lab:quickstart";function Oe(n,e){n.commands.addCommand(C,{label:"Streamweave quickstart",caption:"Open a notebook with a running graph and its live conso\
le",icon:o=>o.isPalette?void 0:T,execute:o=>Ze(n,String(o.cwd??"")).catch(r=>(0,Te.showErrorMessage)("The quickstart cannot be opened",g(r)))});let t=z.PageConfig.getOption("streamweaveQuickstart");!t||
!e||et(n,e,JSON.parse(t)).catch(reportError).finally(()=>document.body.setAttribute("data-streamweave-quickstart","done"))}async function Ze(n,e){let{contents:t}=n.serviceManager,{name:o,tag:r,notebook:s}=await y(
"quickstart"),i=(await t.get(e)).content,a=z.PathExt.join(e,o),c=!i.some(u=>u.name.toLowerCase()===o);c&&await y("quickstart",{folder:e}),c&&await t.save(a,{type:"notebook",format:"json",content:s});let d=await n.
commands.execute("docmanager:open",{path:a,factory:"Notebook"});return c&&d?.isAttached&&Ee(d).then(u=>u?Ce(d,r):void 0).catch(reportError),d}async function et(n,e,{path:t,tag:o,launch:r}){await n.restored;
let s=await new Promise(c=>{let d=u=>u.context.path===t&&c(u);e.forEach(d),e.widgetAdded.connect((u,p)=>d(p))}),i=await Ee(s);!i||localStorage.getItem(Ie)===r||((await i.requestExecute({code:"",silent:!0,
store_history:!1}).done).content.execution_count??0)>0||(localStorage.setItem(Ie,r),await Ce(s,o))}async function Ee(n){return await Promise.all([n.context.ready,n.sessionContext.ready,n.revealed]),n.
sessionContext.session?.kernel??null}async function Ce({content:n,sessionContext:e},t){let o=n.widgets.findIndex(s=>s.model.getMetadata("tags")?.includes(t));if(o<1)return;n.activeCellIndex=o,await Re.NotebookActions.
runAllAbove(n,e);let r=n.widgets.slice(0,o).findLastIndex(s=>s.model.type==="code");r<0||(n.activeCellIndex=r,await n.scrollToItem(r,"start"))}var je={pause:{label:"Pause"},resume:{label:"Resume"},suspend:{label:"Suspend",warning:"The run writes a checkpoint and ends. To continue from there, start the graph with resume=True."},drain:{label:"\
Drain",warning:"Sources stop, items in flight are finished and open windows close. Then the run ends, and cannot be resumed. What is left after 30 seconds is dropped and counted."},stop:{label:"Stop",
warning:"The run ends now. Items in flight are dropped and counted for each edge."}};function tt({name:n}){let e=l("strong","value"),t=l("div","figure",l("span","quiet",n),e);return{node:t,update:r=>{
h(e,r.value),t.title=r.detail}}}function nt(){let[n,e]=[l("summary","cause"),l("p","sentence")],t=l("details","incident",n,e);return{node:t,update:({title:r,text:s,quiet:i=!1})=>{h(n,r),h(e,s),t.toggleAttribute(
"data-quiet",i)}}}function ot({commands:n}){let e=Object.assign(document.createElement("input"),{type:"checkbox"}),t=l("span","words"),o=l("label","switch",e,t),r=()=>{o.hidden=!n.hasCommand(b),e.checked=
n.isToggled(b),h(t,n.label(b))};return e.addEventListener("change",()=>n.execute(b).then(r)),n.commandChanged.connect((s,{id:i})=>i===b&&r()),r(),o}var D=class extends ee.Widget{constructor(t,o){super(
{node:l("section","panel")});this.app=t;this.runs=o;this.id="streamweave-runs",this.node.tabIndex=-1,this.title.icon=T,this.title.caption="Streamweave runs",this.node.setAttribute("aria-label",this.title.
caption);let r=l("div","kernels"),s=l("p","quiet"),i=v("Open the quickstart",()=>t.commands.execute(C)),a=l("div","empty",s,i);this.node.append(l("h2","title",this.title.caption),r,a,ot(t));let c=R(r,
({id:d})=>d,({id:d})=>this.kernelView(d));o.changed.connect(()=>{c(o.kernels),a.hidden=o.kernels.length>0,i.hidden=o.problem!=="",h(s,o.problem||"There is no run to show. Start one with graph.start(),\
 or follow another process with sw.attach(url).")})}app;runs;onAfterShow(){this.runs.watch(this,!0)}onAfterHide(){this.runs.watch(this,!1)}kernelView(t){let{sessions:o}=this.app.serviceManager,r=()=>P(
this.app,t);r()||o.refreshRunning();let s=v("",()=>this.app.commands.execute("docmanager:open",{path:r()?.path}),"notebook"),i=l("p","silent"),a=l("ul","runs"),c=R(a,({key:d})=>d,d=>this.runView(t,d));
return{node:l("div","kernel",l("h3","place",s),i,a),update:d=>{let u=r(),p=u?.type==="notebook",f=p?u.path:u?.name;s.title=f||`Kernel ${t.slice(0,8)}`,s.toggleAttribute("disabled",!p),h(s,s.title),h(i,
d.refused?`${d.refused} Its runs are shown as they were before.`:""),d.runs&&c(d.runs)}}}runView(t,o){let{key:r,name:s}=o,i=W(t,o),a,c=v(s,()=>B(this.app,i),"name"),d=l("div","figures"),u=l("div","inc\
idents"),p=R(d,m=>m.name,tt),f=R(u,({id:m})=>m,nt),w=l("span","state"),j=l("p","quiet"),N=l("p","why"),G=l("p","note");c.title=`Show the console of ${s}`,G.setAttribute("role","status");let re=l("span",
"verbs"),Ke=v("Open in a tab",()=>this.app.commands.execute(I,i)),Q=v("Dismiss",()=>(this.node.focus({preventScroll:!0}),this.ask(t,`Dismiss ${s}`,{do:"dismiss",run:r})));Q.title="Remove the run from \
this list. Its results stay.";let Y=l("div","buttons",Ke,re,Q);Y.setAttribute("role","group"),Y.setAttribute("aria-label",s);let Ve=R(re,m=>m==="resume"?"pause":m,m=>{let L=m,se=v("",()=>this.press(t,
r,s,L,L==="drain"?a:null));return{node:se,update:We=>{L=We,h(se,je[L].label)}}});return{node:l("li","run",l("div","head",c,w),j,d,N,u,Y,G),update:m=>{a=m.late,w.dataset.tone=m.tone,Q.hidden=!m.ended,N.
title=m.why,h(w,m.word),h(j,m.facts),h(N,m.why),h(G,m.note),N.dataset.tone=m.tone,p(m.figures??[]),f(m.findings??[]),Ve(m.verbs)}}}async press(t,o,r,s,i){let{label:a,warning:c}=je[s],d;if(c){let u=i&&
k.Dialog.okButton({label:`${a}, and allow ${i.enough} seconds`}),p=k.Dialog.warnButton({label:i?`${a}, and drop items`:a}),f=[k.Dialog.cancelButton(),p,...u?[u]:[]],w=new ee.Widget({node:l("div","ques\
tion",l("p","said",c))});i&&w.node.prepend(l("p","warning",i.text));let{button:j}=await(0,k.showDialog)({title:`${a} ${r}?`,body:w,buttons:f,defaultButton:0});if(!j.accept)return;j.label===u?.label&&(d=
i?.enough)}await this.ask(t,`${a} ${r}`,{do:"press",run:o,verb:s,timeout:d})}async ask(t,o,r){try{await x(t,r)}catch(s){(0,k.showErrorMessage)(o,g(s))}this.runs.refresh()}};var rt=/^(run of graph|<console of run) ['"]/,st=2e3;function it({data:n,metadata:e}){return"streamweave"in e||rt.test(String(n["text/plain"]))}function Se({renderer:n,output:e,area:t}){if(!it(e))return;
let{rendermime:o}=t,r=!!t.future,{node:s}=n,i=o.preferredMimeType(e.data,e.trusted?"any":"ensure")===O,a,c=!1,d=()=>i?s.childElementCount>0?!1:s.textContent?.startsWith("Error")?!0:c&&!r:!0,u=()=>{let w=d();
if(s.toggleAttribute("data-sw-replaced",w),!w)return a?.remove();a??=at(e,o),s.after(a)},p=new MutationObserver(u);p.observe(s,{childList:!0});let f=setTimeout(()=>{c=!0,u()},st);n.disposed.connect(()=>{
clearTimeout(f),p.disconnect(),a?.remove()}),u()}function at(n,e){let{data:t,metadata:o}=n,r=e.createRenderer("text/html"),s=c=>r.renderModel(e.createModel({data:{"text/html":String(c)},trusted:!1}));
s(o.streamweave?.picture??t["text/html"]??"");let i=E(n);/^[0-9a-f]{32}$/.test(i)&&y(`pictures/${i}`).then(({picture:c})=>c?s(c):void 0,()=>{});let a=l("div","picture",l("p","quiet","This is a saved p\
icture. Run the cell to see it live."),r.node);return a.classList.add("jp-OutputArea-output"),a}var Me=require("@lumino/polling"),Ne=require("@lumino/signaling");var lt=1e3,Pe=5e3,U=class{kernels=[];problem="";changed=new Ne.Signal(this);watchers=new Set;poll=new Me.Poll({factory:()=>this.read(),frequency:{interval:Pe,max:12e4}});watch(e,t){t?this.watchers.add(
e):this.watchers.delete(e),this.poll.frequency={...this.poll.frequency,interval:this.watchers.size?lt:Pe},t&&this.refresh()}refresh(){this.poll.refresh()}async read(){try{let{kernels:e}=await y("runs");
this.kernels=e.filter(t=>t.refused||t.runs?.length),this.problem=""}catch(e){throw this.kernels=[],this.problem=g(e),e}finally{this.changed.emit()}}};var Le="streamweave:show-runs",te="Streamweave";document.head.append(l("style","style",ae));var $e={id:"streamweave-lab:runs",description:"Shows the runs of all kernels in a side panel, in tabs, in th\
e status bar and in notifications.",autoStart:!0,optional:[H.ILabShell,H.ILayoutRestorer,ne.ICommandPalette,Fe.IStatusBar,qe.ISettingRegistry],activate(n,e,t,o,r,s){let i=new U,a=new D(n,i);n.shell.add(
a,"left",{rank:250}),t?.add(a,a.id);let c=()=>{a.isVisible||n.shell.activateById(a.id)};n.commands.addCommand(Le,{label:"Show Streamweave runs",execute:c}),o?.addItem({command:Le,category:te});let d=de(
i,c);e?(fe(n,i,t),r?.registerStatusItem(d.id,{item:d,align:"left",rank:5})):(we(n,i),n.shell.add(d,"menu",{rank:10500})),Promise.all([s?.load($e.id),n.restored,n.serviceManager.ready]).then(([u])=>{u&&
(new J(n,i,u),o?.addItem({command:b,category:te}))})}},dt={id:"streamweave-lab:pictures",description:"Shows widgets that a loading page has overlooked, and the last picture of a run whose kernel has e\
nded.",autoStart:!0,optional:[oe.INotebookTracker],activate(n,e){let t=o=>ge(o.content,r=>{ke(r,o.sessionContext),Se(r)});e?.forEach(t),e?.widgetAdded.connect((o,r)=>t(r))}},ct={id:"streamweave-lab:qu\
ickstart",description:"Opens the quickstart notebook.",autoStart:!0,optional:[oe.INotebookTracker,ne.ICommandPalette,Ae.ILauncher].filter(Boolean),activate(n,e,t,o){Oe(n,e),t?.addItem({command:C,category:te,
args:{isPalette:!0}}),o?.add({command:C,category:"Other",rank:1})}},ut=[$e,dt,ct];
})((name) => packages[name]);
    return () => module.exports;
  },
};
