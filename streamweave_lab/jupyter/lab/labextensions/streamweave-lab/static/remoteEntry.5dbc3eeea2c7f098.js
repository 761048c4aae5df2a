(window._JUPYTERLAB ??= {})["streamweave-lab"] = {
  init(scope) { this.scope = scope; },
  async get() {
    const [packages, module] = [{}, {}];
    await Promise.all(["@jupyterlab/application","@jupyterlab/apputils","@jupyterlab/coreutils","@jupyterlab/launcher","@jupyterlab/notebook","@jupyterlab/services","@jupyterlab/statusbar","@jupyterlab/ui-components","@lumino/polling","@lumino/signaling","@lumino/widgets"].map(async (name) => {
      const versions = Object.values(this.scope[name] ?? {});
      packages[name] = (await (versions.find((version) => version.loaded) ?? versions[0])?.get())?.() ?? {};
    }));
    ((require) => {
"use strict";var B=Object.defineProperty;var Ie=Object.getOwnPropertyDescriptor;var Te=Object.getOwnPropertyNames;var Re=Object.prototype.hasOwnProperty;var Oe=(e,t)=>{for(var n in t)B(e,n,{get:t[n],enumerable:!0})},Ce=(e,t,n,o)=>{if(t&&typeof t=="object"||typeof t=="function")for(let r of Te(t))!Re.call(e,r)&&r!==n&&B(e,r,{get:()=>t[r],enumerable:!(o=
Ie(t,r))||o.enumerable});return e};var je=e=>Ce(B({},"__esModule",{value:!0}),e);var Je={};Oe(Je,{default:()=>$e});module.exports=je(Je);var W=require("@jupyterlab/application"),U=require("@jupyterlab/apputils"),be=require("@jupyterlab/launcher"),z=require("@jupyterlab/notebook"),
ve=require("@jupyterlab/statusbar");var D=require("@jupyterlab/ui-components"),k=new D.LabIcon({name:"streamweave-lab:graph",svgstr:`<svg xmlns="http://www.w3.org/2000/svg" width="16" viewBox="0 0 24 24">
    <path class="jp-icon3" fill="none" style="fill:none" stroke="#616161" stroke-width="2" d="M5 12c8 0 5-7 14-7M5 12c8 0 5 7 14 7"/>
    <path class="jp-icon3" fill="#616161" d="M1 8.5h7v7H1zM16 1.5h7v7h-7zM16 15.5h7v7h-7z"/></svg>`});function c(e,t,...n){let o=document.createElement(e);return o.className=`sw-lab-${t}`,o.append(...n),
o}function g(e,t,n="button"){let o=c("button",n,e);return o.addEventListener("click",t),o}function f(e,t){e.textContent!==t&&(e.textContent=t)}function j(e,t,n){let o=new Map;return r=>{let s=o;o=new Map(
r.map(i=>[t(i),s.get(t(i))??n(i)]));for(let[i,a]of s)o.has(i)||a.node.remove();[...o.values()].forEach((i,a)=>{i.update(r[a]),e.children[a]!==i.node&&e.insertBefore(i.node,e.children[a]??null)})}}var H=`.sw-lab-panel,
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
`;var Q=require("@lumino/widgets");var Ee={failed:"failed",trouble:"in trouble",running:"running",paused:"paused",ended:"ended"};function G(e,t){let n=g("",t,"light");n.title="Show the Streamweave runs";let o=new Q.Widget({node:c("div",
"status",n)});return o.id="streamweave-light",e.changed.connect(()=>{let r=e.kernels.flatMap(i=>i.runs?.map(a=>a.tone)??["trouble"]),s=Object.entries(Ee).filter(([i])=>r.includes(i));f(n,s.map(([i,a])=>`${r.
filter(d=>d===i).length} ${a}`).join(", ")),n.dataset.tone=s[0]?.[0]??"ended"}),o}var M="application/vnd.jupyter.widget-view+json";function E({data:e}){return String(e[M].model_id)}function X(e,t){let n=new WeakSet,o=s=>{if(s.isDisposed||s.model.type!=="code"||n.has(s))return;n.add(
s);let i=s.outputArea,a=()=>{i.isDisposed||i.widgets.forEach((d,l)=>{let u=i.model.get(l),p=d.widgets?.find(h=>"renderModel"in h);!u?.data[M]||!p||n.has(p)||(n.add(p),t({renderer:p,output:u,area:i}))})};
i.model.changed.connect(()=>queueMicrotask(a),i),a()},r=()=>queueMicrotask(()=>e.widgets.forEach(o));e.model?.cells.changed.connect(r,e),r()}function Y({renderer:e,output:t},n){let{node:o}=e,r=new MutationObserver(()=>{!(o.childElementCount===0&&o.textContent?.endsWith("model not found"))||!n.session?.kernel?.hasComm(E(t))||(r.disconnect(),
e.removeClass("jupyter-widgets"),e.renderModel(t))});r.observe(o,{childList:!0}),e.disposed.connect(()=>r.disconnect())}var y=require("@jupyterlab/apputils"),J=require("@lumino/widgets");var te=require("@jupyterlab/apputils"),P=require("@jupyterlab/coreutils"),ne=require("@jupyterlab/notebook");var Z=require("@jupyterlab/coreutils"),S=require("@jupyterlab/services"),R=class extends Error{};async function b(e,t){let n=S.ServerConnection.makeSettings(),o=`${Z.URLExt.join(n.baseUrl,"streamweave",
e)}?no_track_activity=1`,r=t?{method:"POST",body:JSON.stringify(t)}:{},s=await S.ServerConnection.makeRequest(o,r,n).catch(()=>{throw new Error("Jupyter's server does not answer.")});if(s.status===404)
throw new Error("Jupyter's server has not loaded streamweave_lab. Restart the server.");if(!s.ok)throw await S.ServerConnection.ResponseError.create(s);let i=await s.json();if(i.refused)throw i.again?
new R(i.refused):new Error(i.refused);return i}function I(e,t){return b(`kernels/${encodeURIComponent(e)}`,t)}function v(e){return e instanceof Error?e.message:String(e)}var T="streamweave:quickstart",ee="streamweave-lab:quickstart";function oe(e,t){e.commands.addCommand(T,{label:"Streamweave quickstart",caption:"Open a notebook with a running graph and its live conso\
le",icon:o=>o.isPalette?void 0:k,execute:o=>Se(e,String(o.cwd??"")).catch(r=>(0,te.showErrorMessage)("The quickstart cannot be opened",v(r)))});let n=P.PageConfig.getOption("streamweaveQuickstart");!n||
!t||Pe(e,t,JSON.parse(n)).catch(reportError).finally(()=>document.body.setAttribute("data-streamweave-quickstart","done"))}async function Se(e,t){let{contents:n}=e.serviceManager,{name:o,tag:r,notebook:s}=await b(
"quickstart"),i=(await n.get(t)).content,a=P.PathExt.join(t,o),d=!i.some(u=>u.name.toLowerCase()===o);d&&await b("quickstart",{folder:t}),d&&await n.save(a,{type:"notebook",format:"json",content:s});let l=await e.
commands.execute("docmanager:open",{path:a,factory:"Notebook"});return d&&l?.isAttached&&re(l).then(u=>u?se(l,r):void 0).catch(reportError),l}async function Pe(e,t,{path:n,tag:o,launch:r}){await e.restored;
let s=await new Promise(d=>{let l=u=>u.context.path===n&&d(u);t.forEach(l),t.widgetAdded.connect((u,p)=>l(p))}),i=await re(s);!i||localStorage.getItem(ee)===r||((await i.requestExecute({code:"",silent:!0,
store_history:!1}).done).content.execution_count??0)>0||(localStorage.setItem(ee,r),await se(s,o))}async function re(e){return await Promise.all([e.context.ready,e.sessionContext.ready,e.revealed]),e.
sessionContext.session?.kernel??null}async function se({content:e,sessionContext:t},n){let o=e.widgets.findIndex(s=>s.model.getMetadata("tags")?.includes(n));if(o<1)return;e.activeCellIndex=o,await ne.NotebookActions.
runAllAbove(e,t);let r=e.widgets.slice(0,o).findLastIndex(s=>s.model.type==="code");r<0||(e.activeCellIndex=r,await e.scrollToItem(r,"start"))}var de=require("@jupyterlab/apputils"),N=require("@jupyterlab/coreutils"),$=require("@lumino/widgets");var ae=require("@jupyterlab/services");var L=class{constructor(t,n){this.kernel=t;this.opened=n;t.iopubMessage.connect((o,r)=>this.receive(r)),t.statusChanged.connect((o,r)=>{["restarting","autorestarting","dead"].includes(r)&&this.emit("c\
omm:close")})}kernel;opened;listeners=new Map;sent=Promise.resolve();receive(t){if(t.header.msg_type==="shutdown_reply"&&this.emit("comm:close"),!ae.KernelMessage.isCommMsgMsg(t)||t.content.comm_id!==
this.opened.model)return;let{method:n,content:o}=t.content.data;n==="custom"&&this.emit("msg:custom",o,(t.buffers??[]).map(ie))}get(t){let{state:n,binary:o}=this.opened;return t in o?ie(Uint8Array.from(
atob(o[t]),r=>r.charCodeAt(0))):n[t]}on(t,n){this.listeners.set(t,(this.listeners.get(t)??new Set).add(n))}off(t,n){this.listeners.get(t)?.delete(n)}send(t){this.sent=this.sent.then(()=>I(this.kernel.
id,{do:"send",model:this.opened.model,content:t})).catch(()=>this.emit("comm:close"))}emit(t,...n){for(let o of this.listeners.get(t)??[])o(...n)}};function ie(e){return ArrayBuffer.isView(e)?new DataView(
e.buffer,e.byteOffset,e.byteLength):new DataView(e)}var O="streamweave:open-run",A=({series:e,name:t})=>e??t,le=e=>`streamweave-run-${e.kernel}-${encodeURIComponent(A(e))}`,q=class extends $.Widget{constructor(n,o,r){super({node:c("div","tab")});this.kernels=
n;this.runs=o;this.target=r;this.id=le(r),this.node.tabIndex=-1,this.node.toggleAttribute("data-sw-fill",!0),this.title.icon=k,this.title.closable=!0,this.showRun(r),o.changed.connect(this.follow,this)}kernels;runs;target;failed=!1;cleanups=[];turn=0;showRun(n){
if(this.turn>0&&n.run===this.target.run&&!this.failed)return;this.closeConsole(),this.target=n,this.failed=!1,this.title.label=n.name,this.node.replaceChildren("The console is being opened.");let{turn:o}=this;
this.open(o).catch(r=>{o===this.turn&&(this.closeConsole(),this.failed=!0,r instanceof R&&this.showRun(n),this.node.replaceChildren(v(r)))})}dispose(){this.closeConsole(),this.runs.watch(this,!1),super.
dispose()}onAfterAttach(){this.runs.watch(this,this.isVisible)}onAfterShow(){this.runs.watch(this,!0)}onAfterHide(){this.runs.watch(this,!1)}onCloseRequest(){this.dispose()}onActivateRequest(){this.node.
focus()}follow(){let{target:n}=this,o=this.runs.kernels.find(({id:s})=>s===n.kernel)?.runs??[];if(o.some(({key:s})=>s===n.run))return;let r=o.find(s=>A(s)===A(n));r&&this.showRun({...n,run:r.key,name:r.
name})}closeConsole(){this.turn+=1;for(let n of this.cleanups.splice(0).reverse())n?.()}async open(n){let{kernels:o}=this,r=await o.findById(this.target.kernel);if(!r)throw new Error("The kernel of th\
is run has ended.");if(n!==this.turn)return;let s=o.connectTo({model:r,handleComms:!1});this.cleanups.push(()=>s.dispose()),await Le(s);let i=[],a=(h,w)=>i.push(w);s.iopubMessage.connect(a);let d=await I(
s.id,{do:"open",run:this.target.run}),l=URL.createObjectURL(new Blob([String(d.state._esm)],{type:"text/javascript"})),u=(await import(l).finally(()=>URL.revokeObjectURL(l))).default();if(n!==this.turn)
return;let p=new L(s,d);this.node.replaceChildren(c("style","style",String(d.state._css))),this.cleanups.push(u.initialize({model:p}),u.render({model:p,el:this.node})),s.iopubMessage.disconnect(a);for(let h of i.
splice(0))p.receive(h)}};function Le(e){return new Promise(t=>{e.info.then(t),e.connectionStatusChanged.connect((n,o)=>o==="connected"&&setTimeout(t,1e3))})}function ce(e,t,n){let o=new de.WidgetTracker(
{namespace:"streamweave-runs"});e.commands.addCommand(O,{execute:r=>{let s=o.find(i=>i.id===le(r));s?s.showRun(r):(s=new q(e.serviceManager.kernels,t,r),e.shell.add(s,"main"),o.add(s)),e.shell.activateById(
s.id)}}),n?.restore(o,{command:O,args:r=>r.target,name:r=>r.id})}function ue(e,t){e.commands.addCommand(O,{execute:a=>{let{kernel:d,run:l,name:u}=a,p=new URLSearchParams({streamweave:l,kernel:d,name:u,
series:A(a)});window.open(`${N.URLExt.join(N.PageConfig.getBaseUrl(),"tree")}?${p}`)}});let{streamweave:n,kernel:o,name:r,series:s}=Object.fromEntries(new URLSearchParams(location.search));if(!n||!o)return;
let i=new q(e.serviceManager.kernels,t,{kernel:o,run:n,name:r,series:s});i.addClass("jp-ThemedContainer"),i.node.setAttribute("role","main"),$.Widget.attach(i,document.body),e.shell.node.style.display=
"none",e.restored.then(()=>{document.title=r})}var pe={pause:{label:"Pause"},resume:{label:"Resume"},suspend:{label:"Suspend",warning:"The run writes a checkpoint and ends. To continue from there, start the graph with resume=True."},drain:{label:"\
Drain",warning:"Sources stop, items in flight are finished and open windows close. Then the run ends, and cannot be resumed. What is left after 30 seconds is dropped and counted."},stop:{label:"Stop",
warning:"The run ends now. Items in flight are dropped and counted for each edge."}},K=class extends J.Widget{constructor(n,o){super({node:c("section","panel")});this.app=n;this.runs=o;this.id="stream\
weave-runs",this.node.tabIndex=-1,this.title.icon=k,this.title.caption="Streamweave runs",this.node.setAttribute("aria-label",this.title.caption);let r=c("div","kernels"),s=c("p","quiet"),i=g("Open th\
e quickstart",()=>n.commands.execute(T)),a=c("div","empty",s,i);this.node.append(c("h2","title",this.title.caption),r,a);let d=j(r,({id:l})=>l,({id:l})=>this.kernelView(l));o.changed.connect(()=>{d(o.
kernels),a.hidden=o.kernels.length>0,i.hidden=o.problem!=="",f(s,o.problem||"There is no run to show. Start one with graph.start(), or follow another process with sw.attach(url).")})}app;runs;onAfterShow(){
this.runs.watch(this,!0)}onAfterHide(){this.runs.watch(this,!1)}kernelView(n){let{sessions:o}=this.app.serviceManager,r=()=>[...o.running()].find(l=>l.kernel?.id===n);r()||o.refreshRunning();let s=g("",
()=>this.app.commands.execute("docmanager:open",{path:r()?.path}),"notebook"),i=c("p","silent"),a=c("ul","runs"),d=j(a,({key:l})=>l,l=>this.runView(n,l));return{node:c("div","kernel",c("h3","place",s),
i,a),update:l=>{let u=r(),p=u?.type==="notebook",h=p?u.path:u?.name;s.title=h||`Kernel ${n.slice(0,8)}`,s.toggleAttribute("disabled",!p),f(s,s.title),f(i,l.refused?`${l.refused} Its runs are shown as \
they were before.`:""),l.runs&&d(l.runs)}}}runView(n,{key:o,name:r,series:s}){let i,a=c("strong","name",r),d=c("span","state"),l=c("p","quiet"),u=c("p","why"),p=c("p","note");a.title=r,p.setAttribute(
"role","status");let h=c("span","verbs"),w=g("Open in a tab",()=>this.app.commands.execute(O,{kernel:n,run:o,name:r,series:s})),x=g("Dismiss",()=>(this.node.focus({preventScroll:!0}),this.ask(n,`Dismi\
ss ${r}`,{do:"dismiss",run:o})));x.title="Remove the run from this list. Its results stay.";let _=c("div","buttons",w,h,x);_.setAttribute("role","group"),_.setAttribute("aria-label",r);let xe=j(h,m=>m===
"resume"?"pause":m,m=>{let C=m,F=g("",()=>this.press(n,o,r,C,C==="drain"?i:null));return{node:F,update:ke=>{C=ke,f(F,pe[C].label)}}});return{node:c("li","run",c("div","head",a,d),l,u,_,p),update:m=>{i=
m.late,d.dataset.tone=m.tone,x.hidden=!m.ended,u.title=m.why,f(d,m.word),f(l,m.facts),f(u,m.why),f(p,m.note),xe(m.verbs)}}}async press(n,o,r,s,i){let{label:a,warning:d}=pe[s],l;if(d){let u=i&&y.Dialog.
okButton({label:`${a}, and allow ${i.enough} seconds`}),p=y.Dialog.warnButton({label:i?`${a}, and drop items`:a}),h=[y.Dialog.cancelButton(),p,...u?[u]:[]],w=new J.Widget({node:c("div","question",c("p",
"said",d))});i&&w.node.prepend(c("p","warning",i.text));let{button:x}=await(0,y.showDialog)({title:`${a} ${r}?`,body:w,buttons:h,defaultButton:0});if(!x.accept)return;x.label===u?.label&&(l=i?.enough)}
await this.ask(n,`${a} ${r}`,{do:"press",run:o,verb:s,timeout:l})}async ask(n,o,r){try{await I(n,r)}catch(s){(0,y.showErrorMessage)(o,v(s))}this.runs.refresh()}};var Ae=/^(run of graph|<console of run) ['"]/,qe=2e3;function Ne({data:e,metadata:t}){return"streamweave"in t||Ae.test(String(e["text/plain"]))}function me({renderer:e,output:t,area:n}){if(!Ne(t))return;
let{rendermime:o}=n,r=!!n.future,{node:s}=e,i=o.preferredMimeType(t.data,t.trusted?"any":"ensure")===M,a,d=!1,l=()=>i?s.childElementCount>0?!1:s.textContent?.startsWith("Error")?!0:d&&!r:!0,u=()=>{let w=l();
if(s.toggleAttribute("data-sw-replaced",w),!w)return a?.remove();a??=Ke(t,o),s.after(a)},p=new MutationObserver(u);p.observe(s,{childList:!0});let h=setTimeout(()=>{d=!0,u()},qe);e.disposed.connect(()=>{
clearTimeout(h),p.disconnect(),a?.remove()}),u()}function Ke(e,t){let{data:n,metadata:o}=e,r=t.createRenderer("text/html"),s=d=>r.renderModel(t.createModel({data:{"text/html":String(d)},trusted:!1}));
s(o.streamweave?.picture??n["text/html"]??"");let i=E(e);/^[0-9a-f]{32}$/.test(i)&&b(`pictures/${i}`).then(({picture:d})=>d?s(d):void 0,()=>{});let a=c("div","picture",c("p","quiet","This is a saved p\
icture. Run the cell to see it live."),r.node);return a.classList.add("jp-OutputArea-output"),a}var fe=require("@lumino/polling"),we=require("@lumino/signaling");var Ve=1e3,he=5e3,V=class{kernels=[];problem="";changed=new we.Signal(this);watchers=new Set;poll=new fe.Poll({factory:()=>this.read(),frequency:{interval:he,max:12e4}});watch(t,n){n?this.watchers.add(
t):this.watchers.delete(t),this.poll.frequency={...this.poll.frequency,interval:this.watchers.size?Ve:he},n&&this.refresh()}refresh(){this.poll.refresh()}async read(){try{let{kernels:t}=await b("runs");
this.kernels=t.filter(n=>n.refused||n.runs?.length),this.problem=""}catch(t){throw this.kernels=[],this.problem=v(t),t}finally{this.changed.emit()}}};var ge="streamweave:show-runs",ye="Streamweave";document.head.append(c("style","style",H));var We={id:"streamweave-lab:runs",description:"Shows the runs of all kernels in a side panel, in tabs and in \
the status bar.",autoStart:!0,optional:[W.ILabShell,W.ILayoutRestorer,U.ICommandPalette,ve.IStatusBar],activate(e,t,n,o,r){let s=new V,i=new K(e,s);e.shell.add(i,"left",{rank:250}),n?.add(i,i.id);let a=()=>{
i.isVisible||e.shell.activateById(i.id)};e.commands.addCommand(ge,{label:"Show Streamweave runs",execute:a}),o?.addItem({command:ge,category:ye});let d=G(s,a);t?(ce(e,s,n),r?.registerStatusItem(d.id,{
item:d,align:"left",rank:5})):(ue(e,s),e.shell.add(d,"menu",{rank:10500}))}},_e={id:"streamweave-lab:pictures",description:"Shows widgets that a loading page has overlooked, and the last picture of a \
run whose kernel has ended.",autoStart:!0,optional:[z.INotebookTracker],activate(e,t){let n=o=>X(o.content,r=>{Y(r,o.sessionContext),me(r)});t?.forEach(n),t?.widgetAdded.connect((o,r)=>n(r))}},Be={id:"\
streamweave-lab:quickstart",description:"Opens the quickstart notebook.",autoStart:!0,optional:[z.INotebookTracker,U.ICommandPalette,be.ILauncher].filter(Boolean),activate(e,t,n,o){oe(e,t),n?.addItem(
{command:T,category:ye,args:{isPalette:!0}}),o?.add({command:T,category:"Other",rank:1})}},$e=[We,_e,Be];
})((name) => packages[name]);
    return () => module.exports;
  },
};
